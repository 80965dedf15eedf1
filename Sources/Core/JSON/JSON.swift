/// JSON (RFC 8259): the form of events, states, commands and replies on disk and on the wire.
///
/// Strict: it refuses everything that is not RFC 8259, or that two readers could read differently, such as a repeated
/// key, invalid UTF-8 or an unpaired surrogate. Deterministic: equal values have equal bytes in every process, so that
/// replicas can be compared byte by byte.
public enum JSON {
    /// The deepest nesting of arrays and objects in a command, event, state or answer, for encoding and decoding.
    public static let depthMax = 64
    /// The deepest nesting of a whole document, which may contain such a value.
    public static let documentDepthMax = depthMax + 16

    /// Bytes of one document.
    public static let bytesMax = Int(UInt32.max) / 2

    /// Encodes `value`, compact, members in the order in which its `encode(to:)` wrote them.
    ///
    /// A `Dictionary` is sorted by the bytes of its keys, a `Set` by the bytes of its encoded elements: their own order
    /// differs from process to process. A direct call of `set.encode(to: encoder)` stays unsorted. `[UInt8]` is an
    /// array of numbers. Floating-point numbers are the shortest text that reads back as the same number. A value that
    /// writes nothing is `{}`.
    /// Foundation's `Date`, `Data`, `Decimal` and `URL` are texts.
    /// - Throws: `.notANumber` for NaN and the infinities; `.tooDeep` beyond `depth`; `.duplicateKey` for a dictionary
    ///   of which two keys have one text; `.invalidValue` for what the value's own `encode(to:)` throws.
    /// - Note: a type that writes one key twice by hand makes text that `decode` refuses.
    public static func encode(
        _ value: some Encodable, reserving capacity: Int = 64, as form: Form = .text, depth: Int = documentDepthMax
    ) throws(JSONError) -> [UInt8] {
        try JSONOutput(reserving: capacity, form: form, depthMax: depth).finish(with: value)
    }

    /// Decodes one value from the whole of `bytes`. Members that `Value` does not ask for are checked and ignored.
    /// - Parameter isWhole: such members are refused instead, at any depth.
    /// - Throws: `.malformed`, `.duplicateKey`, `.tooDeep` or `.tooLarge` for bytes that are not JSON; the others for
    ///   JSON that is not a `Value`. The message names the path.
    public static func decode<Value: Decodable>(
        _: Value.Type = Value.self, from bytes: [UInt8], isWhole: Bool = false, depth: Int = documentDepthMax
    ) throws(JSONError) -> Value {
        let document = try Document(bytes, depthMax: depth)
        let value: Value
        do {
            value = try document.decode(Value.self, at: 0)
        } catch {
            throw document.jsonError(for: error)
        }
        if let failure = document.failure { throw failure }
        if isWhole { try document.requireAllRead() }
        return value
    }

    /// The members that `Value` asks for when it is decoded from this object, and the object's members that it ignores.
    /// Both are empty if the bytes are no object.
    package static func members<Value: Decodable>(of _: Value.Type, in bytes: [UInt8])
        -> (known: [String], ignored: [String])
    {
        guard let document = try? Document(bytes), document.tokens[0].kind == .object else { return ([], []) }
        document.wantedKeys = []
        _ = try? document.decode(Value.self, at: 0)
        var seen: Set<String> = []
        let known = (document.wantedKeys ?? []).filter { seen.insert($0).inserted }
        guard !document.tokens[0].isRead else { return (known, []) }
        return (known, document.children(of: 0).filter { !document.tokens[$0].isRead }.map(document.text(at:)))
    }

    /// Throws unless `bytes` are one JSON value and nothing else.
    public static func validate(_ bytes: [UInt8]) throws(JSONError) {
        _ = try Document(bytes)
    }

    /// One spelling for equal values: no white space, members sorted by the bytes of their keys, one form for each
    /// number and string.
    ///
    /// For comparisons only: `10`, `10.0` and `1e1` all become `1e1`, and minus zero becomes `0`, although a type may
    /// distinguish them.
    /// - Throws: `bytes` are not one JSON value.
    /// - Complexity: O(n log n) for an object of n members.
    public static func canonical(_ bytes: [UInt8]) throws(JSONError) -> [UInt8] {
        let document = try Document(bytes)
        var output: [UInt8] = []
        output.reserveCapacity(bytes.count)
        document.appendCanonical(0, to: &output)
        return output
    }
}

extension JSON {
    /// The most members of an object of texts.
    public static let textsMax = 64

    /// Decodes a value whose members came as texts, as a URL has them: a member that is no string in `Value` is read
    /// from its text as JSON.
    ///
    /// `{"by":"10","to":"10"}` is ten and the text `10`, if that is what the type wants.
    /// - Parameters:
    ///   - texts: a JSON object of at most `textsMax` strings.
    ///   - decode: reads the value; called once, and once more for each member that is no string.
    public static func decode<Value>(
        texts: [UInt8], by decode: ([UInt8]) throws(JSONError) -> Value
    ) throws(JSONError) -> Value {
        guard let members = try JSONValue.parse(texts).object?.members, members.count <= textsMax else {
            throw JSONError(.malformed, "expected an object of at most \(textsMax) texts")
        }
        var isText = members.map { _ in true }
        while true {
            var bytes = [ASCII.openBrace]
            var starts: [Int] = []
            for (offset, member) in members.enumerated() {
                guard let text = member.value.string else {
                    throw JSONError(.typeMismatch, "expected a text", path: member.key)
                }
                if offset > 0 { bytes.append(ASCII.comma) }
                bytes += JSONValue.string(member.key).serialized() + [ASCII.colon]
                starts.append(bytes.count)
                bytes += isText[offset] ? JSONValue.string(text).serialized() : Array(text.utf8)
            }
            bytes.append(ASCII.closeBrace)
            do throws(JSONError) {
                return try decode(bytes)
            } catch {
                // If the error points at a string, the type wants another value there.
                guard let offset = error.offset, let wrong = starts.firstIndex(of: offset), isText[wrong],
                    let text = members[wrong].value.string,
                    (try? JSON.validate(Array(text.utf8))) != nil
                else {
                    // Offsets in these bytes mean nothing to the caller.
                    throw JSONError(error.code, error.reason, path: error.path, cause: error.cause)
                }
                isText[wrong] = false
            }
        }
    }
}
