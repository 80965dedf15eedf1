// A number for a `Date` means seconds since 2001 in old stored data, and in the commands of Swift clients. From any other
// caller it is most likely Unix time, and must be rejected. Only the leader decodes a payload, so the payload itself says
// where it is from. The mark is white space, which changes neither a key's fingerprint nor what an older node reads.

extension JSON {
    private static var externalMark: (UInt8, UInt8) { (0x0D, 0x09) }

    /// Marks JSON that was not encoded from a Swift value, such as the body of an HTTP request.
    ///
    /// An empty payload and `{}` have no number. They stay as they are, because callers recognize their bytes.
    package static func markedAsExternal(_ json: consuming [UInt8]) -> [UInt8] {
        var json = consume json
        if !json.isEmpty, !json.elementsEqual("{}".utf8) {
            json.append(externalMark.0)
            json.append(externalMark.1)
        }
        return json
    }

    /// The length of that mark at the end of the JSON; 0 if it has none.
    @inline(__always)
    static func externalMarkLength(in json: [UInt8]) -> Int {
        json.count > 2 && json[json.count - 1] == externalMark.1 && json[json.count - 2] == externalMark.0 ? 2 : 0
    }
}
