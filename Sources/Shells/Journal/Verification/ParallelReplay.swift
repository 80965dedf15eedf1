import HoldfastEngine
import HoldfastPrimitives
import HoldfastShards
import Synchronization

/// Replays what another thread reads, on one thread per processor. Each thread gets all events of some of the entities.
final class ParallelReplay {
    private let threads: [ReplayThread]
    /// The replicas that the threads already know to have erased entities, or entries of an unknown format.
    private var erased: Set<Int64> = []
    private var opaque: Set<Int64> = []

    init(_ kinds: [KindRuntime]) {
        threads = (0..<min(WorkThread.processorCount, 16)).map { _ in ReplayThread(kinds) }
    }

    private func thread(of entity: UnsafeRawBufferPointer) -> ReplayThread {
        // The hash's lower half already selects the part of a large shard that the entity belongs to.
        threads[Int((Checksum.xxh64(entity, seed: 0) >> 32) % UInt64(threads.count))]
    }

    func addReplica(_ replica: Int64, _ group: StoredGroup, base: LogIndex) {
        let (descriptor, first) = (group.descriptor, group.first)
        for thread in threads { thread.submit { $0.addReplica(replica, descriptor, first: first, base: base) } }
    }

    /// Passes on a committed row of `journal`. `entity` and `events` point into SQLite's memory.
    func add(
        _ replica: Int64, _ index: LogIndex, from firstRevision: UInt64, version: UInt32,
        entity: UnsafeRawBufferPointer, events: UnsafeRawBufferPointer
    ) {
        let thread = thread(of: entity)
        thread.commands.append(replica, index, from: firstRevision, version: version, entity: entity, events: events)
        if thread.commands.isFull { thread.flush() }
    }

    /// Reports an entry of an unknown format up to the replica's base, which may belong to any entity.
    func noteOpaque(_ replica: Int64) {
        guard opaque.insert(replica).inserted else { return }
        for thread in threads { thread.submit { $0.noteOpaque(replica) } }
    }

    /// Passes on the forms that have served a replica, before its entity rows.
    func note(_ forms: ShardForms, of replica: Int64) {
        for thread in threads { thread.submit { $0.note(forms, of: replica) } }
    }

    /// Reports an erasure, or an entry of an erased entity. It affects only the commands after it.
    func noteErased(_ replica: Int64) {
        guard erased.insert(replica).inserted else { return }
        for thread in threads {
            thread.flush()
            thread.submit { $0.noteErased(replica) }
        }
    }

    func compare(_ row: EntityRow, of replica: Int64) { row.entity.withUnsafeBytes(thread).compare(row, of: replica) }

    /// Called after the last of a replica's entity rows.
    func endRows(of replica: Int64) { for thread in threads { thread.endRows(of: replica) } }

    /// Waits for the threads to finish.
    func result() -> StateReplay.Result {
        var result = threads[0].result()
        for thread in threads.dropFirst() { result.add(thread.result()) }
        return result
    }
}

/// Replays on its own thread what another thread reads.
///
/// Only that other thread may call it; calls wait when the replay is far behind.
private final class ReplayThread {
    private let replay: Shared
    private let thread = WorkThread(name: "verify-states")
    var commands = CommandBatch()
    private var rows: [EntityRow] = []

    /// How many batches may wait: a few megabytes.
    private static let queueMax = 8
    private static let rowsMax = 1_024

    private final class Shared: Sendable {
        let replay: Mutex<StateReplay>
        init(_ kinds: [KindRuntime]) { replay = Mutex(StateReplay(kinds)) }
    }

    init(_ kinds: [KindRuntime]) { replay = Shared(kinds) }

    deinit { thread.stop() }

    func compare(_ row: EntityRow, of replica: Int64) {
        rows.append(row)
        if rows.count == Self.rowsMax { flushRows(of: replica) }
    }

    func endRows(of replica: Int64) {
        flushRows(of: replica)
        submit { $0.endRows(of: replica) }
    }

    func result() -> StateReplay.Result {
        flush()
        thread.stop()
        return replay.replay.withLock { $0.result }
    }

    func flush() {
        guard !commands.commands.isEmpty else { return }
        let batch = commands
        commands = CommandBatch()
        submit { $0.apply(batch) }
    }

    private func flushRows(of replica: Int64) {
        // The events must be replayed before the rows are compared with the result.
        flush()
        guard !rows.isEmpty else { return }
        let batch = rows
        rows = []
        submit { $0.compare(batch, of: replica) }
    }

    func submit(_ body: @escaping @Sendable (StateReplay) -> Void) {
        thread.submit(waitingBehind: Self.queueMax) { [replay] in replay.replay.withLock { body($0) } }
    }
}

/// What some commands did, copied from their rows of `journal` into one buffer.
struct CommandBatch: Sendable {
    struct Command: Sendable {
        var replica: Int64
        var index: LogIndex
        var firstRevision: UInt64
        /// The version of the kind's code that decided.
        var version: UInt32
        /// Ranges of `bytes`.
        var entity: Range<Int>
        /// A JSON array.
        var events: Range<Int>
    }

    private(set) var commands: [Command] = []
    private(set) var bytes: [UInt8] = []

    private static let bytesMax = 256 << 10
    var isFull: Bool { bytes.count >= Self.bytesMax }

    init() {
        bytes.reserveCapacity(Self.bytesMax + Self.bytesMax / 16)
        commands.reserveCapacity(Self.bytesMax / 32)
    }

    mutating func append(
        _ replica: Int64, _ index: LogIndex, from firstRevision: UInt64, version: UInt32,
        entity: UnsafeRawBufferPointer, events: UnsafeRawBufferPointer
    ) {
        let start = bytes.count
        let (middle, end) = (start + entity.count, start + entity.count + events.count)
        bytes += entity
        bytes += events
        commands.append(
            Command(
                replica: replica, index: index, firstRevision: firstRevision, version: version, entity: start..<middle,
                events: middle..<end))
    }
}
