import HoldfastPrimitives

/// Tells a walk over IDs in byte order how far it can skip when it looks for one tag.
///
/// IDs with the same bytes before their tag are sorted by tag. So after an ID with another tag, the walk can continue at
/// the wanted tag, or after all those IDs. Nothing follows from an ID without a tag, because the next one may add any.
package struct TagSeek {
    private let tag: [UInt8]
    /// No ID between the last one and this one has the tag.
    private var end: [UInt8] = []

    /// Nil for an empty tag.
    package init?(_ tag: [UInt8]) {
        guard !tag.isEmpty else { return nil }
        self.tag = tag
    }

    /// Where to continue instead of reading this ID; nil if the walk should read it.
    ///
    /// A seek costs more than a step, so it is advised only at the second ID of a range that can be skipped. The walk
    /// reads the first, which also lets it end a page in time if there are many short ranges.
    package mutating func start(skipping id: UnsafeRawBufferPointer) -> [UInt8]? {
        if id.lexicographicallyPrecedes(end) { return end }
        end.removeAll(keepingCapacity: true)
        guard let found = Sharding.tag(in: id), !found.elementsEqual(tag) else { return nil }
        let rest = id[found.startIndex...]
        end += id[..<found.startIndex]
        if rest.lexicographicallyPrecedes(tag) {
            end += tag
        } else if rest.starts(with: tag), rest[rest.startIndex + tag.count] < UInt8(ascii: ":") {
            // `@c10` lies between `@c1` and `@c1:…`.
            end += tag
            end.append(UInt8(ascii: ":"))
        } else {
            end.append(UInt8(ascii: "@") + 1)
        }
        return nil
    }
}
