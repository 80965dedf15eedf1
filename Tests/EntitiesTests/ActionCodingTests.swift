import HoldfastJSON
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastEntities

/// The hand-written encoding must equal that of `Codable`.
@Suite(.queued) struct ActionCodingTests {
    private static let shallow = JSONText(checked: Array(#"{"cents":5,"note":"\"quoted\" [{"}"#.utf8))
    /// Nested objects, `depth` levels deep.
    private static func nested(_ depth: Int) -> JSONText {
        JSONText(
            checked: Array(String(repeating: #"{"a":"#, count: depth).utf8) + [UInt8(ascii: "1")]
                + Array(repeating: UInt8(ascii: "}"), count: depth))
    }

    private static func tell(_ payload: JSONText, replied: JSONText? = nil, refused: JSONText? = nil) -> Action {
        func followUp(_ payload: JSONText) -> FollowUp {
            FollowUp(EncodedMessage(name: "back", payload: payload.bytes))
        }
        return .tell(
            EntityMessage(
                kind: "account", id: "Zoë \"the\" first\n", command: "deposit", payload: payload,
                replied: replied.map(followUp), refused: refused.map(followUp)))
    }

    private static let lists: [[Action]] = [
        [], [.done([1])], [.done([])], [.done([7, .max, 0])], [tell(shallow)], [tell(shallow, replied: shallow)],
        [tell(shallow, refused: shallow)],
        [tell(shallow, replied: shallow, refused: shallow), .done([3]), tell(JSONText(checked: Array("{}".utf8)))],
        [tell(nested(60), replied: nested(60))], [tell(nested(61))],
        [
            .timer(
                TimerOrder(
                    name: "due", after: 5, every: 6, schedule: Schedule(cron: "* * * * *", zone: "UTC"),
                    command: "ring", payload: shallow)), .cancel("old"),
        ],
        [.perform(EffectOrder(effect: "mail", payload: shallow)), tell(shallow)],
        [.perform(EffectOrder(effect: "mail", payload: shallow, nonce: .max))],
        [.park(Parked(work: 4, reason: "no")), .retry(4), .drop(4), .restored(clusterHash: 9)],
        [
            .erase(Erasure(entity: 1, pepper: .zero, revision: 2, entries: [3], keys: [4])), .quarantine("a"),
            .release("a"),
        ],
    ]

    @Test(arguments: lists) func `a list of actions is encoded as by Codable, and survives a round trip`(
        _ list: [Action]
    ) throws {
        let bytes = try Action.json(of: list)
        #expect(try bytes == JSON.encode(list))
        #expect(try Action.list(from: bytes) == list)
        #expect(try JSON.decode([Action].self, from: bytes) == list)
    }

    /// A replica that could not read a committed entry would have to stop.
    @Test func `an action that is nested too deeply to be decoded is not encoded`() {
        for action in [
            Self.tell(Self.nested(62)), Self.tell(Self.shallow, replied: Self.nested(61)),
            Self.tell(Self.shallow, refused: Self.nested(64)),
        ] {
            #expect(throws: JSONError.self) { try Action.json(of: [action]) }
        }
    }

    @Test(arguments: [
        "{}", "[1]", "[{}]", #"[{"tell":{}}]"#, #"[{"tell":{"kind":"a","id":"b","command":"c"}}]"#, #"[{"done":[-1]}]"#,
        #"[{"done":3}]"#, #"[{"unknown":1}]"#,
        #"[{"done":[1]}"#, #"[{"done":[1],"drop":2}]"#,
    ])
    func `JSON that is not a list of actions is an error`(_ text: String) {
        #expect(throws: JSONError.self) { try Action.list(from: Array(text.utf8)) }
    }
}
