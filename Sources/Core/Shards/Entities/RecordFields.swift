import HoldfastEntities
import HoldfastJSON
package import HoldfastPrimitives

/// Splits and joins JSON arrays of events without parsing the events: a follower needs only their number.
package enum EventArray {
    /// The number of elements of a JSON array; nil if it is not an array.
    static func count(_ bytes: [UInt8]) -> Int? {
        var count = 0
        return forEachElement(of: bytes) { _ in count += 1 } ? count : nil
    }

    /// Calls `body` with the range of each element, in order.
    ///
    /// Checks only brackets, strings and the commas between elements.
    /// - Returns: whether `bytes` are an array. If not, `body` may have been called for some elements.
    static func forEachElement<Failure: Error>(
        of bytes: [UInt8], _ body: (Range<Int>) throws(Failure) -> Void
    ) throws(Failure) -> Bool {
        let last = bytes.count - 1
        guard last >= 1, bytes[0] == UInt8(ascii: "["), bytes[last] == UInt8(ascii: "]") else { return false }
        if last == 1 { return true }
        var start = 1
        while true {
            guard let end = bytes.withUnsafeBytes({ endOfElement(in: $0, from: start, before: last) }) else {
                return false
            }
            try body(start..<end)
            if end == last { return true }
            start = end + 1
        }
    }

    /// The bytes between an array's brackets, if they are not several elements. The caller must parse them.
    static func onlyElement(of bytes: [UInt8]) -> [UInt8]? {
        let last = bytes.count - 1
        guard last >= 2, bytes[0] == UInt8(ascii: "["), bytes[last] == UInt8(ascii: "]") else { return nil }
        return bytes.withUnsafeBytes { bytes in
            guard !hasComma(bytes) || endOfElement(in: bytes, from: 1, before: last) == last else { return nil }
            // An array is created faster from a typed buffer than from a raw one.
            return Array(UnsafeRawBufferPointer(rebasing: bytes[1..<last]).assumingMemoryBound(to: UInt8.self))
        }
    }

    /// Looks at eight bytes at a time; the last word overlaps the one before.
    private static func hasComma(_ bytes: UnsafeRawBufferPointer) -> Bool {
        let comma = UInt8(ascii: ",")
        let last = bytes.count - 8
        guard last >= 0 else { return bytes.contains(comma) }
        let ones: UInt64 = 0x0101_0101_0101_0101
        for chunk in 0..<bytes.count / 8 + 1 {
            let word =
                bytes.loadUnaligned(fromByteOffset: min(8 &* chunk, last), as: UInt64.self) ^ (ones &* UInt64(comma))
            // Commas are zero now, and the first zero byte gains its high bit by the subtraction.
            if (word &- ones) & ~word & (ones << 7) != 0 { return true }
        }
        return false
    }

    /// The element after the comma or bracket at `cursor`, which moves to its end; nil if there is none.
    package static func next(in bytes: UnsafeRawBufferPointer, from cursor: inout Int) -> UnsafeRawBufferPointer? {
        let last = bytes.count - 1
        guard last >= 2, cursor < last, bytes[0] == UInt8(ascii: "["), bytes[last] == UInt8(ascii: "]"),
            let end = endOfElement(in: bytes, from: cursor + 1, before: last)
        else { return nil }
        defer { cursor = end }
        return UnsafeRawBufferPointer(rebasing: bytes[cursor + 1..<end])
    }

    /// The end of the element that begins at `start`: at a comma or at `last`; nil if malformed.
    private static func endOfElement(in bytes: UnsafeRawBufferPointer, from start: Int, before last: Int) -> Int? {
        var depth = 0
        var isInString = false
        var offset = start
        while offset < last {
            let byte = bytes[offset]
            if isInString {
                if byte == UInt8(ascii: "\\") {
                    offset += 1
                } else if byte == UInt8(ascii: "\"") {
                    isInString = false
                }
            } else {
                switch byte {
                case UInt8(ascii: "\""): isInString = true
                case UInt8(ascii: "{"), UInt8(ascii: "["): depth += 1
                case UInt8(ascii: "}"), UInt8(ascii: "]"): depth -= 1
                case UInt8(ascii: ",") where depth == 0: return offset
                default: break
                }
            }
            offset += 1
        }
        return depth == 0 && !isInString && offset == last ? last : nil
    }

    /// An array of one element, in the element's own memory if that has room.
    static func array(of element: consuming [UInt8]) -> [UInt8] {
        var array = consume element
        array.insert(UInt8(ascii: "["), at: 0)
        array.append(UInt8(ascii: "]"))
        return array
    }

    /// One array with the elements of all `arrays`, in order.
    static func joined(_ arrays: some Sequence<[UInt8]>) -> [UInt8] {
        var result: [UInt8] = [UInt8(ascii: "[")]
        for array in arrays where array.count > 2 {
            if result.count > 1 { result.append(UInt8(ascii: ",")) }
            result.append(contentsOf: array[1..<array.count - 1])
        }
        result.append(UInt8(ascii: "]"))
        return result
    }
}

/// Events as recorded: a JSON array, and the code version that decided them.
public struct EventRun: Hashable, Sendable {
    /// 1 for events from before versions were recorded.
    public var version: UInt32
    public var events: [UInt8]

    public init(_ events: [UInt8], of version: UInt32) {
        self.version = version
        self.events = events
    }

    /// How a checkpoint stores events that an entity could not apply: as one array, or, if later versions than 1
    /// decided some, as `{"1":[…],"3":[…]}`.
    static func text(_ runs: some Collection<EventRun>) -> [UInt8] {
        guard runs.contains(where: { $0.version != 1 }) else { return EventArray.joined(runs.lazy.map(\.events)) }
        var text: [UInt8] = []
        var rest = runs[...]
        while let first = rest.first {
            let same = rest.prefix { $0.version == first.version }
            text +=
                Array("\(text.isEmpty ? "{" : ",")\"\(first.version)\":".utf8)
                + EventArray.joined(same.lazy.map(\.events))
            rest = rest.dropFirst(same.count)
        }
        return text + [UInt8(ascii: "}")]
    }

    /// Reads what `text` wrote; nil for anything else.
    static func runs(_ text: [UInt8]) -> [EventRun]? {
        if text.first == UInt8(ascii: "[") { return [EventRun(text, of: 1)] }
        guard text.first == UInt8(ascii: "{"), text.last == UInt8(ascii: "}") else { return nil }
        var runs: [EventRun] = []
        var isSound = true
        // An object's members are split like an array's elements.
        let isWhole = EventArray.forEachElement(
            of: [UInt8(ascii: "[")] + text.dropFirst().dropLast() + [UInt8(ascii: "]")]
        ) { range in
            let member = text[range]
            guard let colon = member.firstIndex(of: UInt8(ascii: ":")),
                let version = UInt32(String(decoding: member[..<colon].dropFirst().dropLast(), as: UTF8.self))
            else { return isSound = false }
            runs.append(EventRun(Array(member[(colon + 1)...]), of: version))
        }
        return isWhole && isSound ? runs : nil
    }
}

extension Sequence<EventRun> {
    var eventCount: Int { reduce(0) { $0 + (EventArray.count($1.events) ?? 0) } }
}

/// How an `EntryRecord` stores an outcome.
///
/// With events, its reply field is the reply. Without, it may be a refusal, so it has a member that says which:
/// `{"reply":…}` or `{"message":"…","refusal":…}`.
enum RecordedOutcome {
    static let noEvents: [UInt8] = Array("[]".utf8)
    private static let replyPrefix = Array(#"{"reply":"#.utf8)
    private static let messagePrefix = Array(#"{"message":"#.utf8)
    private static let refusalInfix = Array(#","refusal":"#.utf8)
    private static let end = UInt8(ascii: "}")

    /// The reply field of a record without events.
    static func encoded(_ outcome: CommandResult) throws(Failure) -> [UInt8] {
        guard let message = outcome.refusalMessage else { return replyPrefix + outcome.json + [end] }
        return messagePrefix + (try write(message, JSONCoder(), as: "a refusal's message")) + refusalInfix
            + outcome.json + [end]
    }

    /// The outcome of `record`.
    static func decoded(from record: EntryRecord) throws(MalformedBytes) -> CommandResult {
        guard record.events == noEvents else { return CommandResult(json: record.reply) }
        let bytes = record.reply
        guard bytes.last == end else { throw MalformedBytes("a recorded response is truncated") }
        if bytes.starts(with: replyPrefix) {
            return CommandResult(json: Array(bytes[replyPrefix.count..<bytes.count - 1]))
        }
        let message: String
        var start = messagePrefix.count + refusalInfix.count
        do throws(JSONError) {
            message = try JSON.decode(Refused.self, from: bytes).message
            start += try JSON.encode(message).count
        } catch {
            throw MalformedBytes("a recorded refusal cannot be read: \(error)")
        }
        guard start < bytes.count else { throw MalformedBytes("a recorded refusal is truncated") }
        return CommandResult(json: Array(bytes[start..<bytes.count - 1]), refusalMessage: message)
    }

    private struct Refused: Decodable { var message: String }
}

/// The JSON in `EntryRecord.Details.metadata`.
struct RecordMetadata: Codable, Sendable {
    var caller: String?
    var traceparent: String?
}

/// Every message between entities, and every authenticated command, records its caller.
extension RecordMetadata: DirectJSON {
    static let coder = JSONCoder<RecordMetadata>()

    init(json: JSONReader) throws {
        caller = try json.optionalMember("caller")?.string()
        traceparent = try json.optionalMember("traceparent")?.string()
    }

    func write(to json: inout JSONWriter) {
        json.object { json in
            if let caller { json.member("caller", caller) }
            if let traceparent { json.member("traceparent", traceparent) }
        }
    }
}

extension EntryRecord {
    /// A record that concerns the shard and no entity.
    package init(at time: WallTime, details: Details) {
        self.init(
            entity: [], firstRevision: 0, events: RecordedOutcome.noEvents, request: nil, fingerprint: 0, reply: [],
            recordedAt: time, details: details)
    }

    /// The caller, as the decision saw it in its context; nil if there was none, or for older formats.
    package var caller: String? {
        guard let metadata = details?.metadata, !metadata.isEmpty else { return nil }
        return Self.caller(in: metadata)
    }

    /// The caller in a record's metadata.
    package static func caller(in metadata: [UInt8]) -> String? {
        (try? RecordMetadata.coder.decode(metadata))?.caller
    }
}
