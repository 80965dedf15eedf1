import HoldfastEntities
import HoldfastPrimitives

/// What a shard keeps in memory about one entity. There may be millions, so the fields are in an order without padding,
/// and what few entities need is elsewhere.
struct EntitySlot: Sendable {
    let compactID: CompactID
    /// The committed revision, `unapplied` included.
    var revision: UInt64
    /// Empty for most slots, and otherwise one element. An array, as it is copied on write and changes in place.
    private var rare: [Rare] = []
    /// The committed state, except for the events in `unapplied`.
    var base: Base
    /// Whether its state derives from a stored state without a code version.
    var isUnversioned = false
    /// Whether it changed since the last checkpoint began, and is in the table's list of changes.
    var isChanged = false
    /// Whether an atomic request or a trial in a forked copy needs it to stay in memory.
    var isPinned = false
    /// Whether the journal may have a tombstone that was not loaded. Entries can be applied without it, but requests wait.
    var needsTombstone = false
    private var checkpointOffset: Int32 = -1
    /// Where its table keeps what is proposed for it, or -1.
    var proposedPosition: Int32 = -1
    /// The `size` that the table's sums currently include.
    var counted: (bytes: UInt32, memory: UInt32) = (0, 0)

    private struct Rare: Sendable {
        var unapplied: [EventRun] = []
        var unappliedReason: String?
        var tombstone: TombstoneRow?
    }

    enum Base: Sendable {
        /// In the journal, at `revision` minus the events in `unapplied`.
        case notLoaded(revision: UInt64)
        case value(any EntityValue, revision: UInt64)
        /// This program cannot read the journal's state.
        indirect case unreadable(StoredState, reason: String)

        var revision: UInt64 {
            switch self {
            case .notLoaded(let revision), .value(_, let revision): revision
            case .unreadable(let state, _): state.revision
            }
        }
    }

    init(id: [UInt8], base: Base, _ tombstone: TombstoneRow? = nil) {
        compactID = CompactID(id)
        self.base = base
        revision = base.revision
        self.tombstone = tombstone
    }

    /// Allocates, unless the id is long.
    var id: [UInt8] { compactID.bytes }

    /// Its position in the checkpoint under way, or -1.
    var checkpointPosition: Int {
        get { Int(checkpointOffset) }
        set { checkpointOffset = Int32(newValue) }
    }

    /// Committed events after `base`, oldest first, if the entity is not loaded or is quarantined.
    var unapplied: [EventRun] {
        get { rare.isEmpty ? [] : rare[0].unapplied }
        set { changeRare { $0.unapplied = newValue } }
    }

    /// Why the first of them could not be applied to the loaded state.
    var unappliedReason: String? {
        get { rare.isEmpty ? nil : rare[0].unappliedReason }
        set { changeRare { $0.unappliedReason = newValue } }
    }

    /// The record of its last erasure, which is never removed. The shard may have forgotten its request ids since.
    var tombstone: TombstoneRow? {
        get { rare.isEmpty ? nil : rare[0].tombstone }
        set { if newValue != nil { changeRare { $0.tombstone = newValue } } }
    }

    var isErased: Bool { !rare.isEmpty && rare[0].tombstone?.revision == revision }
    var hasProposals: Bool { proposedPosition >= 0 }

    private mutating func changeRare(_ change: (inout Rare) -> Void) {
        if rare.isEmpty { rare = [Rare()] }
        change(&rare[0])
        if rare[0].unapplied.isEmpty, rare[0].unappliedReason == nil, rare[0].tombstone == nil { rare = [] }
    }

    /// The slot, and its entries in the index and the list of evictable slots.
    private static var overhead: Int { MemoryLayout<Self>.stride + 16 + 8 }

    /// The approximate bytes of its id and its state's JSON, and an estimate of all the memory that it takes.
    /// `mutating`, so that the call does not copy the slot.
    mutating func size() -> (bytes: Int, memory: Int) {
        let events = rare.isEmpty ? 0 : rare[0].unapplied.reduce(0) { $0 + $1.events.count }
        let own = compactID.count + events
        let rareMemory =
            rare.isEmpty ? 0 : 112 + events + 64 * rare[0].unapplied.count + (rare[0].tombstone?.requestBytes ?? 0)
        let memory = Self.overhead + compactID.allocatedBytes + rareMemory
        switch base {
        case .notLoaded: return (own, memory)
        case .value(let value, _): return (own + value.bytes, memory + value.memoryBytes)
        case .unreadable(let stored, let reason):
            return (own + stored.state.count, memory + own + stored.state.count + reason.utf8.count)
        }
    }

    /// Which requests the entity can answer now.
    enum Availability {
        case ready(any EntityValue, revision: UInt64)
        case notLoaded
        /// - Parameter reason: what could not be read, at which revision, why, and what can end the quarantine.
        case quarantined(reason: String)
    }

    /// Of the committed state.
    @inline(__always)
    var availability: Availability {
        if needsTombstone { return .notLoaded }
        switch base {
        case .notLoaded: return .notLoaded
        case .unreadable(let state, let reason):
            let outlook =
                state.isPlaceholder
                ? "It is served again once another replica has sent its state. If none has it, look for it in an "
                    + "older backup, and erase the entity here"
                : "A version of the program that can read it will serve it again"
            return .quarantined(reason: "its state at revision \(state.revision): \(reason). \(outlook)")
        case .value(let value, let revision):
            guard unapplied.isEmpty else {
                let cause = "an event behind revision \(revision)" + (unappliedReason.map { ": \($0)" } ?? "")
                return .quarantined(
                    reason: "\(cause). That event is kept, and a version that can read it will serve the entity again")
            }
            return .ready(value, revision: revision)
        }
    }

    /// Whether committed events are applied at once.
    var readsEvents: Bool { if case .value = base { unapplied.isEmpty } else { false } }

    /// Whether it can leave memory: the journal's newest checkpoint has all of it, and nothing uses it.
    var isEvictable: Bool { !isChanged && checkpointPosition < 0 && !hasProposals && !isPinned }

    /// Takes over what another slot of the same entity and revision has computed.
    mutating func takeState(of other: EntitySlot) {
        base = other.base
        unapplied = other.unapplied
        unappliedReason = other.unappliedReason
        isUnversioned = other.isUnversioned
    }

    /// From now on keeps events without running the entity's code.
    mutating func halt(version: UInt32, reason: String) {
        guard readsEvents, case .value(let value, let revision) = base else { return }
        base = .unreadable(
            StoredState(revision: revision, state: (try? value.encoded()) ?? StoredState.lost, version: version),
            reason: reason)
    }

    /// Adds committed events. They are applied if the state is loaded and can read them.
    /// - Parameter count: the number of events, if known.
    /// - Throws: if the events are not a JSON array.
    mutating func append(_ run: EventRun, count: Int? = nil) throws(MalformedBytes) {
        if case .value(let value, let baseRevision) = base, unapplied.isEmpty {
            do throws(Unreadable) {
                let (next, count) = try value.applying(run)
                revision = baseRevision + UInt64(count)
                base = .value(next, revision: revision)
                return
            } catch {
                // Quarantine: the events are kept unchanged.
                unappliedReason = error.reason
            }
        }
        guard let count = count ?? EventArray.count(run.events) else {
            throw MalformedBytes("the events of \(String(decoding: id, as: UTF8.self)) are not a JSON array")
        }
        changeRare { $0.unapplied.append(run) }
        revision += UInt64(count)
    }
}

/// An entity's id in 24 bytes. A short one needs no allocation, and so no further read of memory.
enum CompactID: Sendable {
    case short((UInt64, UInt64, UInt32, UInt16), count: UInt8)
    case long([UInt8])

    private static var shortBytesMax: Int { 22 }

    init(_ id: [UInt8]) {
        guard id.count <= Self.shortBytesMax else {
            self = .long(id)
            return
        }
        var storage: (UInt64, UInt64, UInt32, UInt16) = (0, 0, 0, 0)
        withUnsafeMutableBytes(of: &storage) { storage in id.withUnsafeBytes { storage.copyMemory(from: $0) } }
        self = .short(storage, count: UInt8(id.count))
    }

    @inline(__always)
    func withBytes<Value>(_ body: (UnsafeRawBufferPointer) -> Value) -> Value {
        switch self {
        case .short(let storage, let count):
            withUnsafeBytes(of: storage) { body(UnsafeRawBufferPointer(rebasing: $0[..<Int(count)])) }
        case .long(let bytes): bytes.withUnsafeBytes(body)
        }
    }

    var count: Int { withBytes { $0.count } }
    var bytes: [UInt8] { if case .long(let bytes) = self { bytes } else { withBytes { Array($0) } } }
    /// About what it takes outside of these 24 bytes.
    var allocatedBytes: Int { if case .long(let bytes) = self { 48 + bytes.count } else { 0 } }

    @inline(__always)
    func equals(_ other: [UInt8]) -> Bool {
        switch (self, CompactID(other)) {
        case (.short(let own, let count), .short(let others, let otherCount)): count == otherCount && own == others
        case (.long(let own), .long(let others)): own == others
        default: false
        }
    }
}
