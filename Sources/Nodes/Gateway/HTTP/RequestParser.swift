internal import HTTPTypes
internal import NIOCore

/// Parses the requests of one connection (RFC 9112).
///
/// Refuses everything ambiguous, as a proxy in front might read it as a different request. Ignores upgrades to other
/// protocols, which is allowed (RFC 9110 §7.8).
struct RequestParser {
    enum Part {
        case head(RequestHead)
        case body([UInt8])
        case end
    }

    private enum State {
        case requestLine
        case fields
        /// The number of bytes of the body that are still missing.
        case sized(Int)
        case chunkSize
        case chunk(Int)
        case trailers
    }

    /// The size limit of a request's target, and of all its fields.
    private let bytesMax: Int
    private let fieldsMax: Int
    private let bodyBytesMax: Int
    private var state = State.requestLine
    /// The head whose fields are arriving.
    private var head = PartialHead()
    /// How many bytes at the buffer's start contain no line end.
    private var scanned = 0
    /// How many bytes and fields the rest of the head or the trailers may have.
    private var bytesLeft = 0
    private var fieldsLeft = 0

    init(bytesMax: Int, fieldsMax: Int, bodyBytesMax: Int) {
        self.bytesMax = bytesMax
        self.fieldsMax = fieldsMax
        self.bodyBytesMax = bodyBytesMax
    }

    /// The body's missing bytes; nil with chunked encoding, where they are unknown.
    var bodyLeft: Int? {
        switch state {
        case .requestLine, .fields: 0
        case .sized(let left): left
        case .chunkSize, .chunk, .trailers: nil
        }
    }

    /// The fields of the incomplete head that have arrived, up to the first invalid one.
    var fields: RequestFields { head.fields }

    /// Takes the next part from `input`; nil if it is incomplete.
    ///
    /// - Throws: the error to answer with. Nothing can be parsed after it.
    mutating func next(_ input: inout ByteBuffer) throws(GatewayError) -> Part? {
        var (part, failure): (Part?, GatewayError?)
        input.readWithUnsafeReadableBytes { bytes in
            var rest = bytes.assumingMemoryBound(to: UInt8.self)[...]
            do throws(GatewayError) { part = try next(&rest) } catch { failure = error }
            return bytes.count - rest.count
        }
        if let failure { throw failure }
        return part
    }

    private mutating func next(_ input: inout Bytes) throws(GatewayError) -> Part? {
        switch state {
        case .requestLine, .fields: return try readHead(&input).map(Part.head)
        case .sized(0):
            state = .requestLine
            return .end
        case .sized(let left): return body(&input, left, then: State.sized)
        case .chunkSize:
            guard let line = try fieldLine(&input) else { return nil }
            let size = try Self.chunkSize(line)
            guard size <= bodyBytesMax else { throw .bodyTooLarge(bodyBytesMax) }
            // The rest of the line is an extension, which is skipped but counts towards the limit.
            bytesLeft += min(line.count, Self.sizeDigitsMax)
            state = size == 0 ? .trailers : .chunk(size)
            return try next(&input)
        case .chunk(0):
            guard input.count >= 2 else { return nil }
            guard input.take(2).elementsEqual([0x0D, 0x0A]) else {
                throw .malformed("a chunk of the body is longer than it says")
            }
            state = .chunkSize
            return try next(&input)
        case .chunk(let left): return body(&input, left, then: State.chunk)
        case .trailers: return try trailers(&input)
        }
    }

    private mutating func readHead(_ input: inout Bytes) throws(GatewayError) -> RequestHead? {
        while case .requestLine = state {
            try checkBeginning(input)
            guard let line = try line(&input, within: bytesMax + Self.requestLineRest, .targetTooLong) else {
                return nil
            }
            // Empty lines before a request are ignored (§2.2).
            guard !line.isEmpty else { continue }
            bytesLeft = bytesMax
            fieldsLeft = fieldsMax
            try head.begin(line: line, targetBytesMax: bytesMax)
            state = .fields
        }
        while let line = try fieldLine(&input) {
            if line.isEmpty {
                let finished = try head.finish()
                bytesLeft = bytesMax
                state = if case .known(let length) = finished.length { .sized(length) } else { .chunkSize }
                return finished
            }
            try head.add(line)
        }
        return nil
    }

    /// Takes up to `left` bytes, and goes to the state for the rest.
    private mutating func body(_ input: inout Bytes, _ left: Int, then rest: (Int) -> State) -> Part? {
        guard !input.isEmpty else { return nil }
        let part = input.take(min(left, input.count))
        state = rest(left - part.count)
        return .body(part.array)
    }

    /// Trailers are checked but ignored (RFC 9110 §6.5.1).
    private mutating func trailers(_ input: inout Bytes) throws(GatewayError) -> Part? {
        while let line = try fieldLine(&input) {
            if line.isEmpty {
                state = .requestLine
                return .end
            }
            _ = try PartialHead.field(line)
        }
        return nil
    }

    /// Whether a request's head has arrived in part.
    func isWithinHead(_ input: ByteBuffer) -> Bool {
        switch state {
        case .requestLine: input.readableBytes > 0
        case .fields: true
        default: false
        }
    }

    /// Room for the method, two spaces and the version.
    private static let requestLineRest = 64
    /// The number of hexadecimal digits that always fit into a signed 64-bit integer.
    private static let sizeDigitsMax = 15

    /// Detects other protocols early, as they may never send a line end.
    private func checkBeginning(_ input: Bytes) throws(GatewayError) {
        guard let first = input.first, !input.prefix(1).classes.contains(.token), first != 0x0D, first != 0x0A else {
            return
        }
        throw .malformed("this is no HTTP request: it begins with the byte \(first)")
    }

    /// Reads a line of the head, the trailers or a chunk's header, within their common limit.
    private mutating func fieldLine(_ input: inout Bytes) throws(GatewayError) -> Bytes? {
        guard let line = try line(&input, within: bytesLeft, .fieldsTooLarge) else { return nil }
        bytesLeft -= line.count
        guard !line.isEmpty else { return line }
        if case .chunkSize = state { return line }
        guard fieldsLeft > 0 else { throw .fieldsTooLarge }
        fieldsLeft -= 1
        return line
    }

    /// The next line without its line end; nil if that has not arrived.
    private mutating func line(
        _ input: inout Bytes, within limit: Int, _ tooLong: @autoclosure () -> GatewayError
    ) throws(GatewayError) -> Bytes? {
        guard let end = input.dropFirst(scanned).position(of: 0x0A) else {
            scanned = input.count
            // The carriage return may have arrived without the line feed.
            guard scanned <= limit + 1 else { throw tooLong() }
            return nil
        }
        scanned = 0
        guard input[..<end].last == 0x0D else {
            throw .malformed(
                "a line of the request ends with a line feed alone; HTTP's end with carriage return and line feed")
        }
        let line = input[..<(end - 1)]
        guard line.count <= limit else { throw tooLong() }
        input = input[(end + 1)...]
        return line
    }

    /// `1*HEXDIG [ chunk-ext ]` (§7.1).
    private static func chunkSize(_ line: Bytes) throws(GatewayError) -> Int {
        let digits = line.prefix { $0.hexDigit != nil }
        let rest = line[digits.endIndex...].drop { $0 == 0x20 || $0 == 0x09 }
        guard !digits.isEmpty, rest.isEmpty || rest.first == UInt8(ascii: ";"), rest.classes.contains(.field) else {
            throw .malformed("the size of a chunk of the body cannot be read")
        }
        let significant = digits.drop { $0 == UInt8(ascii: "0") }
        // Over every limit.
        guard significant.count <= sizeDigitsMax else { return .max }
        return significant.reduce(0) { $0 << 4 | Int($1.hexDigit ?? 0) }
    }
}

extension UInt8 {
    var hexDigit: UInt8? {
        switch self {
        case UInt8(ascii: "0")...UInt8(ascii: "9"): self - UInt8(ascii: "0")
        case UInt8(ascii: "a")...UInt8(ascii: "f"): self - UInt8(ascii: "a") + 10
        case UInt8(ascii: "A")...UInt8(ascii: "F"): self - UInt8(ascii: "A") + 10
        default: nil
        }
    }
}

extension GatewayError {
    static let targetTooLong = GatewayError(.uriTooLong, "too-long", "the target of the request is too long")
    fileprivate static let fieldsTooLarge = GatewayError(
        .requestHeaderFieldsTooLarge, "too-large", "the header fields of the request are too large, or too many")
}
