/// The literal beginning of a `GLOB` or `LIKE` pattern. No ID that begins otherwise can match, so a walk skips those.
///
/// `LIKE` ignores the case of ASCII letters, so its beginning has many spellings, each with a range of IDs of its own.
package struct IDBeginning {
    /// The first spelling in byte order, which has capitals.
    package let lowest: [UInt8]
    /// The last spelling. Each byte of a spelling is one of these two.
    private let highest: [UInt8]

    /// Nil if the pattern has no literal beginning.
    init?(of pattern: some Sequence<UInt8>, isLike: Bool) {
        let wildcards = (isLike ? "%_" : "*?[").utf8
        // A pattern ends at a zero byte. SQLite takes some different bytes beyond ASCII as the same character.
        let literal = pattern.prefix { (1..<0x80).contains($0) && !wildcards.contains($0) }
        guard !literal.isEmpty else { return nil }
        let caseBit: UInt8 = 0x20
        func isEitherCase(_ byte: UInt8) -> Bool {
            isLike && (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte | caseBit)
        }
        lowest = literal.map { isEitherCase($0) ? $0 & ~caseBit : $0 }
        highest = literal.map { isEitherCase($0) ? $0 | caseBit : $0 }
    }

    package func admits(_ id: UnsafeRawBufferPointer) -> Bool { fittingCount(of: id) == lowest.count }

    /// The first spelling after an ID that is not admitted; nil if there is none.
    package func next(after id: UnsafeRawBufferPointer) -> [UInt8]? {
        let fitting = fittingCount(of: id)
        if fitting == id.count || id[fitting] < lowest[fitting] { return Array(id[..<fitting]) + lowest[fitting...] }
        // As in counting: the last byte that can still grow does, and those after it begin again.
        guard let position = (0...fitting).last(where: { id[$0] < highest[$0] }) else { return nil }
        return Array(id[..<position]) + [highest[position]] + lowest[(position + 1)...]
    }

    private func fittingCount(of id: UnsafeRawBufferPointer) -> Int {
        let count = min(id.count, lowest.count)
        return (0..<count).first { id[$0] != lowest[$0] && id[$0] != highest[$0] } ?? count
    }
}
