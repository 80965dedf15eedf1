internal import HTTPTypes
internal import HoldfastPrimitives

/// A request's header fields. They stay bytes until one is asked for, and the names that the gateway reads become
/// numbers: most look-ups are for fields that are absent, which costs `HTTPFields` a comparison of texts with each one.
struct RequestFields: Hashable, Sendable {
    enum Name: UInt32, CaseIterable {
        case host, contentType, contentLength, idempotencyKey, authorization, accept, connection, contentEncoding
        case expect, fetchSite, ifMatch, ifNoneMatch, lastEventID, origin, requestedMethod, traceparent
        case transferEncoding, settlementKey

        var text: StaticString {
            switch self {
            case .host: "Host"
            case .contentType: "Content-Type"
            case .contentLength: "Content-Length"
            case .idempotencyKey: "Idempotency-Key"
            case .authorization: "Authorization"
            case .accept: "Accept"
            case .connection: "Connection"
            case .contentEncoding: "Content-Encoding"
            case .expect: "Expect"
            case .fetchSite: "Sec-Fetch-Site"
            case .ifMatch: "If-Match"
            case .ifNoneMatch: "If-None-Match"
            case .lastEventID: "Last-Event-ID"
            case .origin: "Origin"
            case .requestedMethod: "Access-Control-Request-Method"
            case .traceparent: "Traceparent"
            case .transferEncoding: "Transfer-Encoding"
            case .settlementKey: "Settlement-Key"
            }
        }

        fileprivate var bit: UInt32 { 1 << rawValue }

        private static let byLength: [[Name]] = (0..<32).map { length in
            allCases.filter { $0.text.utf8CodeUnitCount == length }
        }

        init?(_ bytes: Bytes) {
            guard bytes.count < Self.byLength.count,
                let found = Self.byLength[bytes.count].first(where: { bytes.equalsIgnoringCase($0.text) })
            else { return nil }
            self = found
        }
    }

    /// Where a field is in `bytes`.
    private struct Field: Hashable {
        var known: Name?
        var name: Range<Int>
        var value: Range<Int>
    }

    private var bytes: [UInt8] = []
    private var fields: [Field] = []
    /// The `bit` of each known name that occurs.
    private var names: UInt32 = 0
    /// The same for those that occur more than once.
    private var repeatedNames: UInt32 = 0

    /// - Parameter known: the result of `Name(name)`.
    mutating func append(_ name: Bytes, known: Name?, value: Bytes) {
        if fields.isEmpty {
            // Enough for most programs; browsers send more.
            bytes.reserveCapacity(256)
            fields.reserveCapacity(8)
        }
        let (start, middle) = (bytes.count, bytes.count + name.count)
        bytes.append(atMost: name.count + value.count) { cursor in
            cursor.write(UnsafeRawBufferPointer(UnsafeBufferPointer(rebasing: name)))
            cursor.write(UnsafeRawBufferPointer(UnsafeBufferPointer(rebasing: value)))
        }
        fields.append(Field(known: known, name: start..<middle, value: middle..<bytes.count))
        repeatedNames |= names & (known?.bit ?? 0)
        names |= known?.bit ?? 0
    }

    func contains(_ name: Name) -> Bool { names & name.bit != 0 }

    /// The values of all fields of that name, as one list.
    subscript(name: Name) -> String? { contains(name) ? values(separatedBy: ", ") { $0.known == name } : nil }

    /// Whether the field occurs once, with this value in any case. Most requests then need no parsing.
    func has(_ name: Name, equalTo text: StaticString) -> Bool {
        withValue(of: name) { $0?.equalsIgnoringCase(text) ?? false }
    }

    /// Passes the value without copying it; nil unless the field occurs exactly once.
    func withValue<Value, Failure>(of name: Name, _ body: (Bytes?) throws(Failure) -> Value) throws(Failure) -> Value {
        guard (names ^ repeatedNames) & name.bit != 0, let position = fields.firstIndex(where: { $0.known == name })
        else { return try body(nil) }
        return try bytes.withUnsafeBufferPointer { (bytes) throws(Failure) in try body(bytes[fields[position].value]) }
    }

    /// The caller's span; nil if it names none, or an invalid one.
    var traceparent: Traceparent? {
        guard contains(.traceparent) else { return nil }
        return self[.traceparent].flatMap(Traceparent.init)?.with(state: self[named: "tracestate"])
    }

    /// The values for any name, which tracers and an application's routes may ask for.
    subscript(named name: String) -> String? {
        bytes.withUnsafeBufferPointer { bytes in
            values(separatedBy: name.lowercased() == "cookie" ? "; " : ", ") {
                bytes[$0.name].equalsIgnoringCase(name.utf8)
            }
        }
    }

    private func values(separatedBy separator: String, where isWanted: (Field) -> Bool) -> String? {
        var found: String?
        for field in fields where isWanted(field) {
            let value = bytes.withUnsafeBufferPointer { String(decoding: $0[field.value], as: UTF8.self) }
            found = found.map { $0 + separator + value } ?? value
        }
        return found
    }
}

extension RequestFields {
    init(_ fields: HTTPFields) {
        for field in fields {
            field.name.rawName.withBytes { name in
                field.withUnsafeBytesOfValue { append(name, known: Name(name), value: $0[...]) }
            }
        }
    }
}

extension Bytes {
    /// Most clients spell a name as the standards do.
    fileprivate func equalsIgnoringCase(_ text: StaticString) -> Bool {
        let other = UnsafeBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount)
        return count == other.count && (starts(withText: text) || equalsIgnoringCase(other))
    }

    func equalsIgnoringCase(_ other: some Collection<UInt8>) -> Bool {
        func small(_ byte: UInt8) -> UInt8 {
            byte >= UInt8(ascii: "A") && byte <= UInt8(ascii: "Z") ? byte | 0x20 : byte
        }
        return count == other.count && elementsEqual(other) { small($0) == small($1) }
    }
}
