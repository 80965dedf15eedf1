/// The rows of one run. Takes them in the order of the file, and returns them in that of the index.
///
/// Sorts them in pieces, which it merges while it returns them. So no call takes long, and each stays in the processor's
/// cache.
struct SortedRun {
    let positions: ClosedRange<Int64>

    private struct Row {
        /// The first 16 bytes of the name, which decide most comparisons.
        var (high, low): (UInt64, UInt64)
        var replica: Int64
        /// Where the name is in `names`.
        var start: Int
        var count: Int32
        /// From the run's first position.
        var offset: Int32
    }

    /// The rows' names, each padded with zeros to whole words of 8 bytes, at least two.
    private(set) var names: [UInt8] = []
    private var rows: [Row] = []
    private var sortedCount = 0
    /// What is left of each piece of `rows`, as a heap by their first rows.
    private var pieces: [Range<Int>] = []
    private var removed: Set<Int64> = []

    init(_ positions: ClosedRange<Int64>) {
        self.positions = positions
        rows.reserveCapacity(positions.count)
        names.reserveCapacity(16 * positions.count)
    }

    /// Adds a row to the current piece.
    /// - Parameter position: higher than those before.
    mutating func add(_ position: Int64, of name: UnsafeRawBufferPointer, in replica: Int64) {
        let start = names.count
        names.append(contentsOf: repeatElement(0, count: max(16, (name.count + 7) & ~7)))
        let (high, low) = names.withUnsafeMutableBytes { names in
            UnsafeMutableRawBufferPointer(rebasing: names[start...]).copyMemory(from: name)
            return (
                Self.word(UnsafeRawBufferPointer(names), start), Self.word(UnsafeRawBufferPointer(names), start + 8)
            )
        }
        rows.append(
            Row(
                high: high, low: low, replica: replica, start: start, count: Int32(name.count),
                offset: Int32(position - positions.lowerBound)))
    }

    /// Sorts the rows that were added since the last call.
    mutating func endPiece() {
        let piece = sortedCount..<rows.count
        guard !piece.isEmpty else { return }
        sortedCount = rows.count
        names.withUnsafeBytes { names in
            rows.withUnsafeMutableBufferPointer { rows in
                var part = UnsafeMutableBufferPointer(rebasing: rows[piece])
                part.sort { Self.precedes($0, $1, names) }
            }
            // A sorted array is a heap.
            pieces.append(piece)
            pieces.sort { Self.precedes(rows[$0.lowerBound], rows[$1.lowerBound], names) }
        }
    }

    /// Leaves out a row that was deleted or overwritten after it was added.
    mutating func remove(_ position: Int64) {
        if positions.contains(position) { removed.insert(position) }
    }

    /// Takes the next row of the index; nil after the last. No more may be added then.
    /// - Parameter listed: gets the row's positions.
    /// - Returns: where its entity is in `names`, and its replica.
    mutating func next(_ listed: inout [Int64]) -> (name: Range<Int>, replica: Int64)? {
        listed.removeAll(keepingCapacity: true)
        return names.withUnsafeBytes { names in
            var first: Row?
            while let piece = pieces.first, listed.count < Distances.countMax {
                let row = rows[piece.lowerBound]
                if let first, Self.compareOwners(first, row, names) != 0 { break }
                let position = positions.lowerBound + Int64(row.offset)
                if removed.isEmpty || !removed.contains(position) {
                    listed.append(position)
                    first = row
                }
                Self.advance(&pieces, rows, names)
            }
            return first.map { ($0.start..<$0.start + Int($0.count), $0.replica) }
        }
    }

    /// Drops the first row of the first piece, and restores the heap.
    private static func advance(_ pieces: inout [Range<Int>], _ rows: [Row], _ names: UnsafeRawBufferPointer) {
        var moved = pieces[0].dropFirst()
        if moved.isEmpty { moved = pieces.removeLast() }
        guard !pieces.isEmpty else { return }
        var gap = 0
        var child = 1
        while child < pieces.count {
            if child + 1 < pieces.count,
                precedes(rows[pieces[child + 1].lowerBound], rows[pieces[child].lowerBound], names)
            {
                child += 1
            }
            guard precedes(rows[pieces[child].lowerBound], rows[moved.lowerBound], names) else { break }
            pieces[gap] = pieces[child]
            gap = child
            child = 2 * child + 1
        }
        pieces[gap] = moved
    }

    // MARK: The order of the primary key: names as bytes, replicas, positions

    @inline(__always)
    private static func precedes(_ one: Row, _ other: Row, _ names: UnsafeRawBufferPointer) -> Bool {
        if one.high != other.high { return one.high < other.high }
        if one.low != other.low { return one.low < other.low }
        let order = compareOwners(one, other, names)
        return order != 0 ? order < 0 : one.offset < other.offset
    }

    /// Negative, zero or positive.
    @inline(__always)
    private static func compareOwners(_ one: Row, _ other: Row, _ names: UnsafeRawBufferPointer) -> Int {
        if (one.high, one.low) != (other.high, other.low) {
            return (one.high, one.low) < (other.high, other.low) ? -1 : 1
        }
        var offset = 16
        while offset < min(one.count, other.count) {
            let left = word(names, one.start + offset)
            let right = word(names, other.start + offset)
            if left != right { return left < right ? -1 : 1 }
            offset += 8
        }
        if one.count != other.count { return one.count < other.count ? -1 : 1 }
        return one.replica == other.replica ? 0 : one.replica < other.replica ? -1 : 1
    }

    @inline(__always)
    private static func word(_ names: UnsafeRawBufferPointer, _ offset: Int) -> UInt64 {
        UInt64(bigEndian: names.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
    }
}
