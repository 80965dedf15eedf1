import HoldfastEntities
import HoldfastPrimitives
import HoldfastShards
import HoldfastSimulator
import TestSupport
import Testing

@testable import HoldfastTesting

/// Adds every error that the check must find to records and answers.
@Suite(.queued) struct HistoryCheckTests {
    private let check = HistoryCheck<Counter> { $0.balance < 100 }

    /// A client's call with its start and end in seconds.
    private func increment(
        _ key: String, by amount: Int64, _ seconds: ClosedRange<Int64>, _ outcome: Observation.Outcome
    ) -> Observation {
        Observation(
            entity: Array("a".utf8),
            message: EncodedMessage(name: "increment", payload: Array("{\"by\":\(amount)}".utf8)), isCommand: true,
            request: .key(Array(key.utf8)), invoked: Instant(nanoseconds: seconds.lowerBound),
            responded: Instant(nanoseconds: seconds.upperBound),
            outcome: outcome)
    }

    private func balance(_ seconds: ClosedRange<Int64>, _ revision: UInt64, _ value: Int64) -> Observation {
        Observation(
            entity: Array("a".utf8), message: EncodedMessage(name: "balance", payload: Array("{}".utf8)),
            isCommand: false, request: nil,
            invoked: Instant(nanoseconds: seconds.lowerBound), responded: Instant(nanoseconds: seconds.upperBound),
            outcome: reply(revision, value))
    }

    private func reply(_ revision: UInt64, _ value: Int64) -> Observation.Outcome {
        .replied(revision: revision, json: Array("\(value)".utf8))
    }

    private func record(_ key: String, _ revision: UInt64, by amount: Int64, reply: Int64) -> EntryRecord {
        EntryRecord(
            entity: Array("a".utf8), firstRevision: revision,
            events: Array("[{\"incremented\":{\"by\":\(amount)}}]".utf8),
            request: .key(Array(key.utf8)), fingerprint: 0, reply: Array("\(reply)".utf8),
            recordedAt: WallTime(milliseconds: 0))
    }

    private func finding(_ records: [EntryRecord], _ seen: [Observation]) -> String {
        check.findings(records, seen).first ?? ""
    }

    @Test func `a history that matches its answers passes`() {
        let records = [
            record("k1", 1, by: 3, reply: 3), record("k2", 2, by: 4, reply: 7), record("k3", 3, by: 1, reply: 8),
        ]
        let seen = [
            increment("k1", by: 3, 1...2, reply(1, 3)), balance(1...2, 0, 0), balance(3...4, 1, 3),
            increment("k2", by: 4, 3...6, reply(2, 7)),
            balance(5...5, 2, 7), increment("k3", by: 1, 5...9, .unknown), increment("k4", by: 1, 5...9, .unknown),
            balance(10...11, 3, 8),
        ]
        #expect(check.findings(records, seen) == [])
    }

    @Test func `an answered command that is not there is noticed`() {
        #expect(finding([], [increment("k1", by: 3, 1...2, reply(1, 3))]).contains("never had"))
        let seen = [increment("k1", by: 3, 1...2, reply(1, 3)), increment("k2", by: 3, 1...2, .unknown)]
        #expect(finding([record("k2", 1, by: 3, reply: 3)], seen).contains("is lost"))
    }

    @Test func `a command that took effect twice is noticed`() {
        let records = [record("k1", 1, by: 3, reply: 3), record("k1", 2, by: 3, reply: 6)]
        #expect(finding(records, [increment("k1", by: 3, 1...2, reply(1, 3))]).contains("took effect twice"))
    }

    @Test func `a message of another entity that took effect twice is noticed`() {
        func delivered(_ number: UInt64, at revision: UInt64) -> EntryRecord {
            var record = record("", revision, by: 3, reply: 3)
            record.request = .session(
                SessionRequest(client: 7, opened: SessionRequest.channelEpoch, number: number, acknowledgedBelow: 0))
            record.details = EntryRecord.Details(age: .zero, salt: .zero)
            return record
        }
        #expect(check.findings([delivered(1, at: 1), delivered(2, at: 2)], []) == [])
        #expect(finding([delivered(1, at: 1), delivered(1, at: 2)], []).contains("message took effect twice"))
    }

    @Test func `a record that no caller sent is noticed`() {
        #expect(finding([record("k1", 1, by: 3, reply: 3)], []).contains("nobody asked"))
    }

    @Test func `an answer that is not the recorded one is noticed`() {
        #expect(
            finding([record("k1", 1, by: 3, reply: 3)], [increment("k1", by: 3, 1...2, reply(1, 4))]).contains(
                "got the reply 4"))
        #expect(
            finding([record("k1", 1, by: 3, reply: 3)], [increment("k1", by: 3, 1...2, reply(2, 3))]).contains(
                "at revision 2"))
        #expect(
            finding([record("k1", 1, by: 3, reply: 3)], [increment("k1", by: 3, 1...2, .notCommitted)]).contains(
                "not to have happened"))
        #expect(
            finding([record("k1", 1, by: 3, reply: 3)], [increment("k1", by: 3, 1...2, .refused(json: []))]).contains(
                "was refused"))
    }

    @Test func `a record that differs from the entity's decision is noticed`() {
        #expect(
            finding([record("k1", 1, by: 4, reply: 4)], [increment("k1", by: 3, 1...2, .unknown)]).contains(
                "it decides"))
    }

    @Test func `a gap between revisions is noticed`() {
        #expect(
            finding([record("k1", 2, by: 3, reply: 3)], [increment("k1", by: 3, 1...2, .unknown)]).contains(
                "comes after revision 0"))
    }

    @Test func `a read that misses an earlier answered command is noticed`() {
        let seen = [increment("k1", by: 3, 1...2, reply(1, 3)), balance(3...4, 0, 0)]
        #expect(finding([record("k1", 1, by: 3, reply: 3)], seen).contains("saw revision 0"))
    }

    @Test func `a command that is ordered before an earlier answered one is noticed`() {
        let records = [record("k2", 1, by: 4, reply: 4), record("k1", 2, by: 3, reply: 7)]
        let seen = [increment("k1", by: 3, 1...2, reply(2, 7)), increment("k2", by: 4, 3...4, reply(1, 4))]
        #expect(finding(records, seen).contains("was asked after"))
    }

    @Test func `a query's answer that the entity would not give is noticed`() {
        #expect(finding([], [balance(1...2, 0, 5)]).contains("it is 0"))
    }

    @Test func `a state that breaks the invariant is noticed, wherever it is in the history`() {
        let records = [record("k1", 1, by: 100, reply: 100), record("k2", 2, by: -50, reply: 50)]
        let seen = [increment("k1", by: 100, 1...2, reply(1, 100)), increment("k2", by: -50, 3...4, reply(2, 50))]
        #expect(finding(records, seen).contains("invariant does not hold at revision 1: {\"balance\":100}"))
    }

    @Test func `a refusal must be one that the entity gives at the time`() {
        let overflow = Observation.Outcome.refused(json: Array("{\"balance\":3,\"by\":9223372036854775807}".utf8))
        let records = [record("k1", 1, by: 3, reply: 3), record("k3", 2, by: 1, reply: 4)]
        let first = increment("k1", by: 3, 1...2, reply(1, 3))
        let last = increment("k3", by: 1, 7...8, reply(2, 4))
        #expect(check.findings(records, [first, increment("k2", by: .max, 3...4, overflow), last]) == [])
        // After the balance became 4.
        #expect(
            finding(records, [first, last, increment("k2", by: .max, 9...10, overflow)]).contains(
                "which the entity does not say"))
        // A client that got this answer before the balance was 3.
        let later = increment("k1", by: 3, 2...3, reply(1, 3))
        #expect(
            finding(records, [increment("k2", by: .max, 0...1, overflow), later, last]).contains(
                "which the entity does not say"))
    }

    @Test func `a recorded refusal must equal the one that the caller got`() {
        var refused = record("k1", 1, by: 0, reply: 0)
        refused.events = Array("[]".utf8)
        let json = "{\"balance\":0,\"by\":3}"
        refused.reply = Array("{\"message\":\"no\",\"refusal\":\(json)}".utf8)
        #expect(
            finding([refused], [increment("k1", by: 3, 1...2, .refused(json: Array(json.utf8)))]).contains(
                "it decides reply 3"))
    }
    // MARK: Two versions

    /// A counter's second version, with other names for its event and answers.
    private struct Tally: Entity {
        static let kind = "counter"
        static let version: UInt32 = 2
        static let upcasts: Upcasts = [.rename("incremented", to: "added", in: 2)]
        static let commands: Commands<Self> = ["increment": Increment.self]
        static let queries: Queries<Self> = ["balance": Balance.self]
        var sum: Int64 = 0
        enum Event: Codable, Sendable { case added(by: Int64) }
        mutating func apply(_ event: Event) { if case .added(let amount) = event { sum += amount } }

        struct Increment: Command {
            var by: Int64
            func decide(_ tally: Tally) -> Decision<Event, [Int64]> {
                Decision(.added(by: by), reply: [tally.sum + by])
            }
        }
        struct Balance: Query {
            func answer(_ tally: Tally) -> [Int64] { [tally.sum] }
        }
    }

    private func mixed(_ records: [EntryRecord], _ seen: [Observation]) -> String {
        var check = HistoryCheck<Tally> { $0.sum < 100 }
        check.hasEarlierCode = true
        return check.findings(records, seen).first ?? ""
    }

    private func newRecord(_ key: String, _ revision: UInt64, by amount: Int64, reply: Int64) -> EntryRecord {
        var record = record(key, revision, by: amount, reply: reply)
        (record.events, record.reply) = (Array(#"[{"added":{"by":\#(amount)}}]"#.utf8), Array("[\(reply)]".utf8))
        record.details = EntryRecord.Details(age: .zero, version: 2, salt: .zero)
        return record
    }

    private func newReply(_ revision: UInt64, _ value: Int64) -> Observation.Outcome {
        .replied(revision: revision, json: Array("[\(value)]".utf8))
    }

    @Test func `answers of older code are accepted until the current code first answers`() {
        let records = [record("k1", 1, by: 3, reply: 3), newRecord("k2", 2, by: 4, reply: 7)]
        let (first, second) = (
            increment("k1", by: 3, 1...2, reply(1, 3)), increment("k2", by: 4, 5...6, newReply(2, 7))
        )
        var late = balance(3...4, 1, 3)
        late.outcome = newReply(1, 3)
        #expect(mixed(records, [first, balance(3...4, 1, 3), late, second]) == "")
        #expect(
            mixed(records, [first, second, balance(7...8, 2, 7)]).contains("got the reply 7 at revision 2; it is [7]"))
        #expect(
            mixed([newRecord("k1", 1, by: 4, reply: 4)], [increment("k1", by: 3, 1...2, .unknown)]).contains(
                "it decides"))
    }

    @Test func `lost commands and wrong or inconsistent answers of older code are noticed`() {
        let (records, first) = ([record("k1", 1, by: 3, reply: 3)], increment("k1", by: 3, 1...2, reply(1, 3)))
        #expect(mixed(records, [first, increment("k2", by: 3, 1...2, reply(1, 6))]).contains("is lost"))
        #expect(mixed(records, [increment("k1", by: 3, 1...2, reply(1, 4))]).contains("got the reply 4"))
        #expect(
            mixed(records, [first, balance(3...4, 1, 3), balance(3...4, 1, 4)]).contains(
                "got both 4 and 3 at revision 1"))
        #expect(
            mixed([record("k1", 1, by: 100, reply: 100)], [increment("k1", by: 100, 1...2, .unknown)]).contains(
                "invariant does not hold"))
    }
}
