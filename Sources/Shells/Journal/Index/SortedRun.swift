import HoldfastPrimitives

/// The rows of one run, grouped by entity. Takes them in the order of the file, and returns them in that of the index.
///
/// Sorts with a heap, so that the work is spread over the calls and none takes long.
struct SortedRun {
    let positions: ClosedRange<Int64>

    /// An entity's rows in one replica, as a list through `following`.
    private struct Owner {
        var name: Range<Int>
        var replica: Int64
        var first: Int32
        var last: Int32
    }

    /// An element of the heap, with the first 16 bytes of the name, which decide most comparisons.
    private struct Key {
        var (high, low): (UInt64, UInt64)
        var owner: Int
    }

    private static let none: Int32 = -1

    /// All names, one after the other.
    private(set) var names: [UInt8] = []
    private var owners: [Owner] = []
    private var heap: [Key] = []
    /// A hash table of indexes into `owners`, at most half full.
    private var slots: [Int32]
    /// Random, so that no caller can choose ids that collide.
    private let seed = UInt64.random(in: .min ... .max)
    /// For each row, counted from the run's first: the next row of the same owner.
    private var following: [Int32]
    private var isRemoved: [Bool]

    init(_ positions: ClosedRange<Int64>) {
        self.positions = positions
        slots = Array(repeating: Self.none, count: 2 << (Int.bitWidth - (positions.count - 1).leadingZeroBitCount))
        following = Array(repeating: Self.none, count: positions.count)
        isRemoved = Array(repeating: false, count: positions.count)
    }

    /// - Parameter position: higher than those before.
    mutating func add(_ position: Int64, of name: UnsafeRawBufferPointer, in replica: Int64) {
        let row = Int32(position - positions.lowerBound)
        let hash = Checksum.xxh64(name, seed: seed &+ UInt64(bitPattern: replica))
        var slot = Int(truncatingIfNeeded: hash) & (slots.count - 1)
        while slots[slot] != Self.none {
            let index = Int(slots[slot])
            let owner = owners[index]
            if owner.replica == replica, names.withUnsafeBytes({ $0[owner.name].elementsEqual(name) }) {
                following[Int(owner.last)] = row
                owners[index].last = row
                return
            }
            slot = (slot + 1) & (slots.count - 1)
        }
        slots[slot] = Int32(owners.count)
        owners.append(Owner(name: names.count..<names.count + name.count, replica: replica, first: row, last: row))
        names.append(contentsOf: name)
        push(Key(high: Self.word(of: name, at: 0), low: Self.word(of: name, at: 8), owner: owners.count - 1))
    }

    /// Leaves out a row that was deleted or overwritten after it was added.
    mutating func remove(_ position: Int64) {
        if positions.contains(position) { isRemoved[Int(position - positions.lowerBound)] = true }
    }

    /// Takes the next row of the index; nil after the last. No more may be added then.
    /// - Parameter listed: gets the row's positions.
    /// - Returns: where its entity is in `names`, and its replica.
    mutating func next(_ listed: inout [Int64]) -> (name: Range<Int>, replica: Int64)? {
        listed.removeAll(keepingCapacity: true)
        while let index = heap.first?.owner {
            var row = owners[index].first
            while row != Self.none, listed.count < Distances.countMax {
                if !isRemoved[Int(row)] { listed.append(positions.lowerBound + Int64(row)) }
                row = following[Int(row)]
            }
            owners[index].first = row
            if row == Self.none { pop() }
            if !listed.isEmpty { return (owners[index].name, owners[index].replica) }
        }
        return nil
    }

    // MARK: The heap

    private static func word(of name: UnsafeRawBufferPointer, at start: Int) -> UInt64 {
        var word: UInt64 = 0
        for offset in start..<start + 8 { word = word << 8 | UInt64(offset < name.count ? name[offset] : 0) }
        return word
    }

    /// SQLite's order of the primary key: names as bytes, then replicas.
    @inline(__always)
    private func precedes(_ one: Key, _ other: Key) -> Bool {
        if one.high != other.high { return one.high < other.high }
        if one.low != other.low { return one.low < other.low }
        return precedes(owners[one.owner], owners[other.owner])
    }

    private func precedes(_ one: Owner, _ other: Owner) -> Bool {
        names.withUnsafeBytes { names in
            for (left, right) in zip(one.name, other.name) where names[left] != names[right] {
                return names[left] < names[right]
            }
            return (one.name.count, one.replica) < (other.name.count, other.replica)
        }
    }

    private mutating func push(_ key: Key) {
        heap.append(key)
        raise(key, from: heap.count - 1)
    }

    /// Moves the gap to the bottom first, which halves the comparisons.
    private mutating func pop() {
        let last = heap.removeLast()
        guard !heap.isEmpty else { return }
        var (gap, child) = (0, 1)
        while child < heap.count {
            if child + 1 < heap.count, precedes(heap[child + 1], heap[child]) { child += 1 }
            heap[gap] = heap[child]
            (gap, child) = (child, 2 * child + 1)
        }
        raise(last, from: gap)
    }

    private mutating func raise(_ key: Key, from start: Int) {
        var gap = start
        while gap > 0, precedes(key, heap[(gap - 1) / 2]) {
            heap[gap] = heap[(gap - 1) / 2]
            gap = (gap - 1) / 2
        }
        heap[gap] = key
    }
}
