/// How a kind assigns entity ids to its shards. It decides where data is stored, so its results must never change.
package struct Sharding: Hashable, Sendable {
    package var shards: Int
    /// Whether an id with a tag is placed by that tag alone, which keeps related ids in one shard.
    package var isTagged: Bool

    package init(shards: Int, isTagged: Bool) {
        self.shards = shards
        self.isTagged = isTagged
    }

    package func shard(of entity: [UInt8]) -> Int {
        guard isTagged, let tag = Self.tag(of: entity) else { return Int(Checksum.xxh64(entity) % UInt64(shards)) }
        return Int(tag.withUnsafeBytes { Checksum.xxh64($0, seed: 0) } % UInt64(shards))
    }

    /// The first of an id's colon-separated parts that begins with `@`, such as `@acme` in `quota:@acme:2026-12`.
    package static func tag(of entity: [UInt8]) -> ArraySlice<UInt8>? {
        entity.withUnsafeBytes { rangeOfTag(in: $0) }.map { entity[$0] }
    }

    /// The same for an ID in borrowed memory.
    package static func tag(in entity: UnsafeRawBufferPointer) -> Slice<UnsafeRawBufferPointer>? {
        rangeOfTag(in: entity).map { entity[$0] }
    }

    private static func rangeOfTag(in entity: UnsafeRawBufferPointer) -> Range<Int>? {
        var start = 0
        while start < entity.count {
            var end = start
            while end < entity.count, entity[end] != UInt8(ascii: ":") { end += 1 }
            if entity[start] == UInt8(ascii: "@") { return start..<end }
            start = end + 1
        }
        return nil
    }

    /// The tag in which a prefix of IDs ends. Taken literally, `credit:@12` would also select `credit:@123`. A bare `@`
    /// does not count, as it is meant to select all tags.
    package static func lastTag(ofPrefix prefix: String) -> String? {
        let bytes = Array(prefix.utf8)
        guard let tag = tag(of: bytes), tag.count > 1, tag.endIndex == bytes.count else { return nil }
        return String(decoding: tag, as: UTF8.self)
    }

    /// Whether the text can be an id's tag.
    package static func isTag(_ text: String) -> Bool {
        let bytes = Array(text.utf8)
        return bytes.count <= Limits.entityIDBytes.upperBound && tag(of: bytes)?.count == bytes.count
    }

    package static let tagRule = "a tag begins with @ and contains no colon, as in @acme"
}
