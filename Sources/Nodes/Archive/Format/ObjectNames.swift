import Foundation
import HoldfastPrimitives

/// The name of an archive's object: a folder, and decimal numbers with hyphens between them.
///
/// The names say what the objects hold, so an archive has no index that two archivers could both write. No name is used
/// twice. See `docs/reference/archive-format.md`.
protocol ObjectName: Hashable, Comparable, Sendable {
    static var folder: String { get }
    init?(numbers: [UInt64])
    var numbers: [UInt64] { get }
}

extension ObjectName {
    var text: String { Self.folder + "/" + numbers.map(String.init).joined(separator: "-") }

    init?(_ text: String) {
        self.init(numbers: text.dropFirst(Self.folder.count + 1).split(separator: "-").compactMap { UInt64($0) })
        guard self.text == text else { return nil }
    }

    static func < (left: Self, right: Self) -> Bool { left.numbers.lexicographicallyPrecedes(right.numbers) }
}

/// The name of an object with a `Piece` in it.
protocol PieceName: ObjectName {
    var history: UInt64 { get }
    /// How many erasures the archive had when the piece was written; all of them are applied to it.
    var erasures: UInt64 { get set }
    /// XXH64 of its bytes.
    var hash: UInt64 { get set }
}

/// The new entries of all shards, from one round or, once merged, from several.
struct LogName: PieceName {
    static let folder = "log"
    var history, firstRound, lastRound: UInt64
    /// When its last round began; or the latest time of its records, if those were ahead of the clock.
    var time: WallTime
    /// The last moment that can be restored with the log up to here; zero if there is none.
    var through: WallTime
    var erasures: UInt64 = 0
    var hash: UInt64 = 0

    /// False if a round has no moment, or its records were ahead of the clock.
    var isInTime: Bool { time <= through }

    var numbers: [UInt64] { [history, firstRound, lastRound, time.number, through.number, erasures, hash] }
}

extension LogName {
    init?(numbers n: [UInt64]) {
        // Rounds are counted on from a name, which must not overflow.
        guard n.count == 7, 1 <= n[1], n[1] <= n[2], n[2] <= Int64.max else { return nil }
        self.init(
            history: n[0], firstRound: n[1], lastRound: n[2], time: WallTime(number: n[3]),
            through: WallTime(number: n[4]), erasures: n[5], hash: n[6])
    }
}

/// Says that all parts of a snapshot are stored: a copy of what the nodes had, from which a restore can begin.
struct SnapshotName: ObjectName {
    static let folder = "snapshots"
    var history, id: UInt64
    /// The log continues it from this round on; 0 for a history's first snapshot.
    var round: UInt64
    /// The first moment that can be restored from it; zero if it has no trimmed shard.
    var from: WallTime
    var parts: UInt64

    var numbers: [UInt64] { [history, id, round, from.number, parts] }
}

extension SnapshotName {
    init?(numbers n: [UInt64]) {
        guard n.count == 5, n[2] <= Int64.max else { return nil }
        self.init(history: n[0], id: n[1], round: n[2], from: WallTime(number: n[3]), parts: n[4])
    }
}

/// A part of a snapshot.
struct PartName: PieceName {
    static let folder = "parts"
    var history, snapshot, number: UInt64
    var erasures: UInt64 = 0
    var hash: UInt64 = 0

    var numbers: [UInt64] { [history, snapshot, number, erasures, hash] }
}

extension PartName {
    init?(numbers n: [UInt64]) {
        guard n.count == 5 else { return nil }
        self.init(history: n[0], snapshot: n[1], number: n[2], erasures: n[3], hash: n[4])
    }
}

/// Says how far a history's log goes, so that a missing last piece is noticed.
struct EndName: ObjectName {
    static let folder = "ends"
    var history, round: UInt64
    /// As in the name of that round's piece.
    var through: WallTime
    var nonce = UInt64.random(in: .min ... .max)

    var numbers: [UInt64] { [history, round, through.number, nonce] }
}

extension EndName {
    init?(numbers n: [UInt64]) {
        guard n.count == 4 else { return nil }
        self.init(history: n[0], round: n[1], through: WallTime(number: n[2]), nonce: n[3])
    }
}

/// Says that what comes before a snapshot is deleted on purpose.
struct StartName: ObjectName {
    static let folder = "starts"
    var history, snapshot: UInt64

    var numbers: [UInt64] { [history, snapshot] }
}

extension StartName {
    init?(numbers n: [UInt64]) {
        guard n.count == 2 else { return nil }
        self.init(history: n[0], snapshot: n[1])
    }
}

/// A list of erasures.
struct ErasuresName: ObjectName {
    static let folder = "erasures"
    /// Makes the name unique; nothing goes by its time.
    var id = uniqueTime(.now)
    var hash: UInt64

    var numbers: [UInt64] { [id, hash] }
}

extension ErasuresName {
    init?(numbers n: [UInt64]) {
        guard n.count == 2 else { return nil }
        self.init(id: n[0], hash: n[1])
    }
}

/// Hashes of keys that belong to a shard's next erasure; see `PendingKeys`.
struct KeysName: ObjectName {
    static let folder = "keys"
    var history: UInt64
    var group: GroupID
    var nonce = UInt64.random(in: .min ... .max)
    var hash: UInt64

    var numbers: [UInt64] { [history, UInt64(group.rawValue), nonce, hash] }
}

extension KeysName {
    init?(numbers n: [UInt64]) {
        guard n.count == 4, let group = UInt32(exactly: n[1]) else { return nil }
        self.init(history: n[0], group: GroupID(group), nonce: n[2], hash: n[3])
    }
}

/// Says that a piece was found altered, so that the next archiver reads it at once.
struct AlteredName: ObjectName {
    static let folder = "altered"
    /// XXH64 of the piece's name.
    var hash: UInt64

    var numbers: [UInt64] { [hash] }
}

extension AlteredName {
    init(piece name: String) { hash = Checksum.xxh64(Array(name.utf8)) }

    init?(numbers n: [UInt64]) {
        guard n.count == 1 else { return nil }
        hash = n[0]
    }
}

/// Lists the objects that were found whole, with their sizes; see `CheckedSizes`.
struct SizesName: ObjectName {
    static let folder = "sizes"
    var id = uniqueTime(.now)
    var hash: UInt64

    var numbers: [UInt64] { [id, hash] }
}

extension SizesName {
    init?(numbers n: [UInt64]) {
        guard n.count == 2 else { return nil }
        self.init(id: n[0], hash: n[1])
    }
}

/// Lists the pieces that were searched for the entities of this many erasures, and have none of them.
struct SearchName: ObjectName {
    static let folder = "searches"
    var erasures: UInt64
    /// When the search began.
    var time: WallTime
    var hash: UInt64

    var numbers: [UInt64] { [erasures, time.number, hash] }
}

extension SearchName {
    init?(numbers n: [UInt64]) {
        guard n.count == 3 else { return nil }
        self.init(erasures: n[0], time: WallTime(number: n[1]), hash: n[2])
    }
}

/// An id that grows with time: milliseconds since 1970, followed by six random digits.
func uniqueTime(_ time: WallTime, after earlier: UInt64 = 0) -> UInt64 {
    let limit = UInt64.max - 1_000_000
    return max(min(time.number, limit / 1_000_000) * 1_000_000, min(earlier, limit)) + .random(in: 1..<1_000_000)
}

extension WallTime {
    static var now: WallTime { WallTime(milliseconds: Int64(Date().timeIntervalSince1970 * 1_000)) }

    fileprivate init(number: UInt64) { self.init(milliseconds: Int64(clamping: number)) }
    fileprivate var number: UInt64 { UInt64(clamping: milliseconds) }

    /// When an id of `uniqueTime` was made.
    init(of id: UInt64) { self.init(number: id / 1_000_000) }

    var text: String { Timestamp.iso8601(milliseconds: milliseconds) }

    func adding(_ time: Duration) -> WallTime { self + .milliseconds(Int64(time / .milliseconds(1))) }
}
