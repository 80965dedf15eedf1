import DequeModule
package import HoldfastPrimitives

/// Maps the hashes of a shard's idempotency keys to the entries that recorded them, in 9 to 10 bytes a key.
///
/// It never misses a key, so a new one needs no read. It keeps 34 bits of each hash, so a match must be confirmed by the
/// key's row.
package struct KeyIndex: Sendable {
    /// The journal may have keys up to this entry that are not listed here: those in the table of release 0.3.
    package var unlistedThrough = LogIndex.zero
    /// Including forgotten keys, which leave when their part is rebuilt.
    private(set) var count = 0

    /// Empty until the first key. One part is rebuilt at a time, which keeps the pauses short.
    private var parts: [Part] = []
    private var remembered: Remembered
    private var nextToShrink = 0
    /// The entry of every `keysPerMark`th remembered key, and the number of keys after the last of those.
    private var marks: Deque<UInt64> = []
    private var unmarked = 0

    private static let keysPerMark = 64
    private static let partBits: UInt64 = 6
    private static let partCount = 1 << Int(partBits)
    /// A slot has the low bits of a log index, and above them bits of the hash. 0 is an empty slot.
    private static let indexBits: UInt64 = 36
    private static let indexMask: UInt64 = 1 << indexBits - 1
    /// Secret, so that callers cannot choose keys that crowd into a few slots.
    private static let multiplier = UInt64.random(in: .min ... .max) | 1

    /// Part of the journal's format: never change it.
    package static func hash(entity: [UInt8], key: [UInt8]) -> UInt64 { SipHash.hash(SipHash.hash(0, entity), key) }

    package init(forgottenThrough: LogIndex) { remembered = Remembered(first: forgottenThrough.rawValue &+ 1) }

    /// Includes fewer than `keysPerMark` forgotten keys.
    @inline(__always)
    var rememberedCount: Int { marks.count * Self.keysPerMark + unmarked }

    /// Takes many keys several times faster than `insert`, which misses the processor's cache for each. It only sorts them
    /// into the parts, and then rebuilds one part after the other.
    package struct Builder {
        private var index: KeyIndex
        /// For each part, the slots before this one are taken.
        private var ends = [Int](repeating: 0, count: KeyIndex.partCount)

        package init(forgottenThrough: LogIndex, expected: Int) {
            index = KeyIndex(forgottenThrough: forgottenThrough)
            let slots = expected > 0 ? Part.slots(for: expected / KeyIndex.partCount) : 0
            index.parts = ends.map { _ in Part(slots: slots) }
        }

        package mutating func add(_ hash: UInt64, at entry: LogIndex) {
            guard let (part, slot) = index.admit(hash, at: entry) else { return }
            if index.parts[part].isFull {
                index.rebuild(part)
                ends[part] = 0
            }
            ends[part] = index.parts[part].put(slot, from: ends[part])
        }

        package mutating func finish() -> KeyIndex {
            if index.count == 0 { index.parts = [] }
            for part in index.parts.indices { index.rebuild(part) }
            return exchange(&index, with: KeyIndex(forgottenThrough: .zero))
        }
    }

    package var memoryBytes: Int { parts.reduce(0) { $0 + 8 * $1.slots } }

    /// Call it in the order of the log.
    package mutating func insert(_ hash: UInt64, at index: LogIndex) {
        guard let (part, slot) = admit(hash, at: index) else { return }
        if parts.isEmpty { parts = Array(repeating: Part(slots: 0), count: Self.partCount) }
        if parts[part].isFull { rebuild(part) }
        parts[part].insert(slot)
    }

    /// Counts a key, and returns what to store for it; nil if it is forgotten.
    @inline(__always)
    private mutating func admit(_ hash: UInt64, at index: LogIndex) -> (part: Int, slot: UInt64)? {
        guard index.rawValue >= remembered.first else { return nil }
        remembered.last = max(remembered.last, index.rawValue)
        count += 1
        unmarked += 1
        if unmarked == Self.keysPerMark {
            marks.append(index.rawValue)
            unmarked = 0
        }
        let (part, tag) = Self.place(of: hash)
        return (part, tag | index.rawValue & Self.indexMask)
    }

    /// The entries that may have recorded a key with this hash, and are not forgotten; ascending.
    package func candidates(for hash: UInt64) -> [LogIndex] {
        guard !parts.isEmpty else { return [] }
        let (part, tag) = Self.place(of: hash)
        var found: [LogIndex] = []
        parts[part].forEach(tagged: tag) { slot in
            let indexes = stride(from: remembered.oldest(matching: slot), through: remembered.last, by: 1 << 36)
            found += indexes.map { LogIndex($0) }
        }
        return found.count > 1 ? found.sorted() : found
    }

    /// Frees a little memory with each call if most keys are forgotten.
    @inline(__always)
    mutating func forget(through last: LogIndex) {
        remembered.first = last.rawValue &+ 1
        while let mark = marks.first, mark < remembered.first { marks.removeFirst() }
        if remembered.last < remembered.first { unmarked = 0 }
        guard count / 2 > rememberedCount, remembered.last < remembered.first &+ Self.indexMask else { return }
        rebuild(nextToShrink)
        nextToShrink = (nextToShrink + 1) % Self.partCount
    }

    private mutating func rebuild(_ part: Int) {
        count -= parts[part].count
        parts[part].rebuild(keeping: remembered)
        count += parts[part].count
    }

    @inline(__always)
    private static func place(of hash: UInt64) -> (part: Int, tag: UInt64) {
        let mixed = hash &* multiplier
        return (Int(mixed >> (64 - partBits)), max(mixed << partBits & ~indexMask, 1 << indexBits))
    }

    /// The indexes of the entries whose keys are remembered.
    private struct Remembered {
        var first: UInt64
        var last: UInt64 = 0

        /// The first index from `first` on that has the slot's low bits.
        func oldest(matching slot: UInt64) -> UInt64 { first &+ (slot &- first) & KeyIndex.indexMask }
    }

    /// A hash table with linear probing, 80 to 90 % full.
    private struct Part {
        private(set) var count = 0
        private(set) var slots = 0
        /// A rebuild uses them again. One array would leave a hole in the heap each time that it grows.
        private var pages: [[UInt64]] = []

        private static let pageBits = 10
        private static let pageSlots = 1 << pageBits

        init(slots: Int) { clear(slots: slots) }

        static func slots(for count: Int) -> Int {
            let wanted = count + count / 4 + 4
            guard wanted > pageSlots else { return wanted }
            // Rounding down saves memory, and leaves room enough in a large table.
            return (wanted + (wanted < 32 * pageSlots ? pageSlots - 1 : 0)) & ~(pageSlots - 1)
        }

        /// At least one slot stays empty, so that every search ends.
        var isFull: Bool { 10 * (count + 1) > 9 * slots }

        @inline(__always)
        private func home(of slot: UInt64) -> Int {
            Int((slot >> KeyIndex.indexBits &* UInt64(slots)) >> (64 - KeyIndex.indexBits))
        }

        @inline(__always)
        private func slot(at position: Int) -> UInt64 {
            pages[position >> Self.pageBits][position & (Self.pageSlots - 1)]
        }

        @inline(__always)
        mutating func insert(_ new: UInt64) { _ = put(new, from: home(of: new)) }

        /// Takes the first empty slot from a position on, and returns its position.
        @inline(__always)
        mutating func put(_ new: UInt64, from start: Int) -> Int {
            var position = start
            while slot(at: position) != 0 { position = position + 1 == slots ? 0 : position + 1 }
            pages[position >> Self.pageBits][position & (Self.pageSlots - 1)] = new
            count += 1
            return position
        }

        @inline(__always)
        func forEach(tagged tag: UInt64, _ body: (UInt64) -> Void) {
            guard count > 0 else { return }
            var position = home(of: tag)
            while case let found = slot(at: position), found != 0 {
                if found & ~KeyIndex.indexMask == tag { body(found) }
                position = position + 1 == slots ? 0 : position + 1
            }
        }

        mutating func rebuild(keeping remembered: Remembered) {
            var kept: [UInt64] = []
            kept.reserveCapacity(count)
            for page in pages {
                for slot in page where slot != 0 && remembered.oldest(matching: slot) <= remembered.last {
                    kept.append(slot)
                }
            }
            clear(slots: Self.slots(for: kept.count))
            for slot in kept { insert(slot) }
        }

        private mutating func clear(slots wanted: Int) {
            if min(slots, wanted) < Self.pageSlots { pages = [] }
            let pageCount = (wanted + Self.pageSlots - 1) >> Self.pageBits
            pages.removeLast(max(0, pages.count - pageCount))
            for page in pages.indices { pages[page].withUnsafeMutableBufferPointer { $0.update(repeating: 0) } }
            while pages.count < pageCount { pages.append(Array(repeating: 0, count: min(wanted, Self.pageSlots))) }
            count = 0
            slots = wanted
        }
    }
}

/// Each sort of key has an index of its own, because they are forgotten at different times.
package typealias KeyIndexes = BySort<KeyIndex>

extension KeyIndexes {
    package init(forgottenThrough: LogIndex) { self.init { _ in KeyIndex(forgottenThrough: forgottenThrough) } }

    /// - Parameter rows: in the order of the log, and after all earlier ones.
    package mutating func insert(_ rows: [KeyRow]) {
        for row in rows {
            self[KeySort(of: row.key)].insert(KeyIndex.hash(entity: row.entity, key: row.key), at: row.reply.index)
        }
    }
}

/// Hands `KeyIndexes` to the one machine that is restored with them. A second reference would double their memory at the
/// machine's first changes.
package struct RestoredKeyIndex: Sendable {
    /// Filled on one thread, and then emptied on the node's loop.
    private final class Box: @unchecked Sendable {
        var index: KeyIndexes?

        init(_ index: KeyIndexes) { self.index = index }
    }

    private let box: Box?

    package init(_ index: KeyIndexes? = nil) { box = index.map(Box.init) }

    /// Nil if there is none, and after the first call.
    package func take() -> KeyIndexes? { box?.index.take() }
}
