import DequeModule
import HoldfastPrimitives

/// The sessions that a shard remembers: for each, the replies that its client has not acknowledged.
///
/// Depends on the log alone, so it is equal on every replica. Beyond `ShardSettings.Memory`,
/// the least recently used session is forgotten. `forgottenOpened` ensures that a forgotten session is never accepted
/// as a new one.
struct SessionTable: Sendable {
    private(set) var forgottenOpened: Int64
    /// The highest epoch of any session; clients begin at 0.
    private var newest: Int64
    private(set) var bytes = 0
    private let countMax: Int
    private let bytesMax: Int
    private let broken: BrokenRules

    private var sessions: [Session] = []
    private var free: [Int] = []
    private var positions: [UInt64: Int] = [:]
    private var recency = RecencyList()
    /// Positions changed since the last `takeChanges`, each once, in order.
    private var changed: [Int] = []
    private var removed: [UInt64] = []

    struct Session: Sendable {
        var client: UInt64
        var opened: Int64
        var acknowledgedBelow: UInt64
        var lastIndex: LogIndex
        var replies: Deque<NumberedReply>
        var bytes = 0
        var isChanged = false
        /// No reply has a higher number. Clients count upwards, so a new request seldom needs a search.
        var highestNumber: UInt64 = 0
        /// The entries of all replies are in this range; nil if a reply was recorded since the last erasure.
        var replyIndexes: ClosedRange<LogIndex>?
    }

    /// The bytes charged for a reply and a session beside their JSON. Never change them, as they decide what is
    /// forgotten.
    static let replyOverhead = 64
    static let sessionOverhead = 128

    init(settings: ShardSettings, restored: [SessionRow], forgottenOpened: Int64) {
        self.forgottenOpened = forgottenOpened
        newest = max(forgottenOpened, -1)
        countMax = settings.memory.sessionsMax
        bytesMax = settings.memory.sessionBytesMax
        broken = settings.broken
        for row in restored.sorted(by: { $0.lastIndex < $1.lastIndex }) {
            let position = add(
                Session(
                    client: row.client, opened: row.opened, acknowledgedBelow: row.acknowledgedBelow,
                    lastIndex: row.lastIndex, replies: Deque(row.replies), highestNumber: row.replies.last?.number ?? 0)
            )
            let size = row.replies.reduce(Self.sessionOverhead) { $0 + Self.size(of: $1.reply) }
            sessions[position].bytes = size
            bytes += size
            recency.use(position)
        }
    }

    var count: Int { recency.count }

    /// The epoch for a client whose session is unknown here: above all others.
    var nextEpoch: Int64 {
        let (next, isPastEnd) = newest.addingReportingOverflow(1)
        return isPastEnd ? .max : next
    }

    @inline(__always)
    func session(of client: UInt64) -> Session? { position(of: client).map { sessions[$0] } }

    /// A client's requests mostly follow each other, which saves hashing.
    @inline(__always)
    private func position(of client: UInt64) -> Int? {
        recency.newest >= 0 && sessions[recency.newest].client == client ? recency.newest : positions[client]
    }

    /// Records the reply to `request`, committed at `reply.index`.
    mutating func record(_ request: SessionRequest, _ reply: StoredReply) {
        guard let position = position(for: request) else { return }
        recency.use(position)
        markChanged(position)
        let acknowledged = broken.contains(.forgetReplyAtOnce) ? request.number + 1 : request.acknowledgedBelow
        bytes += sessions[position].record(reply, to: request.number, acknowledgedBelow: acknowledged)
        while recency.count > countMax || (bytes > bytesMax && recency.count > 1) { forgetOldest() }
    }

    /// The index of the request's session, which is created if it is new; nil if it was or may have been forgotten, as
    /// then it is unknown which of its requests took effect.
    private mutating func position(for request: SessionRequest) -> Int? {
        if let position = position(of: request.client) {
            let opened = sessions[position].opened
            if request.opened < opened { return nil }
            if request.opened > opened { restart(position, with: request) }
            return position
        }
        guard request.opened > forgottenOpened || broken.contains(.executeExpiredSession) else { return nil }
        bytes += Self.sessionOverhead
        return add(
            Session(
                client: request.client, opened: request.opened, acknowledgedBelow: 0, lastIndex: .zero, replies: [],
                bytes: Self.sessionOverhead))
    }

    private mutating func restart(_ position: Int, with request: SessionRequest) {
        bytes += Self.sessionOverhead - sessions[position].bytes
        sessions[position].bytes = Self.sessionOverhead
        sessions[position].opened = request.opened
        newest = max(newest, request.opened)
        sessions[position].acknowledgedBelow = 0
        sessions[position].highestNumber = 0
        sessions[position].replies.removeAll()
    }

    private mutating func add(_ session: Session) -> Int {
        let position = free.popLast() ?? sessions.count
        if position < sessions.count { sessions[position] = session } else { sessions.append(session) }
        positions[session.client] = position
        newest = max(newest, session.opened)
        return position
    }

    private mutating func forgetOldest() {
        let position = recency.oldest
        let session = sessions[position]
        recency.remove(position)
        positions[session.client] = nil
        bytes -= session.bytes
        forgottenOpened = max(forgottenOpened, session.opened)
        removed.append(session.client)
        // Frees the replies and removes the session from `changed`.
        sessions[position].replies = []
        sessions[position].isChanged = false
        free.append(position)
    }

    @inline(__always)
    static func size(of reply: StoredReply) -> Int {
        replyOverhead + reply.outcome.json.count + (reply.outcome.refusalMessage?.utf8.count ?? 0)
    }

    private mutating func markChanged(_ position: Int) {
        guard !sessions[position].isChanged else { return }
        sessions[position].isChanged = true
        changed.append(position)
    }
}

extension SessionTable {
    /// Erases the answers of these entries.
    /// - Parameter entries: ascending.
    /// - Returns: the number of replies that it has visited. Clients that are gone may have left a million, so a series
    ///   of erasures must not visit all of them each time.
    @discardableResult
    mutating func erase(_ entries: [LogIndex]) -> Int {
        guard !entries.isEmpty else { return 0 }
        var visited = 0
        for position in sessions.indices {
            if let range = sessions[position].replyIndexes {
                guard let next = entries.firstSorted(from: range.lowerBound), next <= range.upperBound else { continue }
            }
            var range: ClosedRange<LogIndex>?
            for offset in sessions[position].replies.indices {
                let index = sessions[position].replies[offset].reply.index
                range = min(range?.lowerBound ?? index, index)...max(range?.upperBound ?? index, index)
                guard entries.containsSorted(index) else { continue }
                sessions[position].replies[offset].reply.blank()
                markChanged(position)
            }
            sessions[position].replyIndexes = range
            visited += sessions[position].replies.count
        }
        return visited
    }

    /// The changes since the last call, for a checkpoint.
    mutating func takeChanges() -> (rows: [SessionRow], removed: [UInt64]) {
        var rows: [SessionRow] = []
        rows.reserveCapacity(changed.count)
        // A reused index may be in the list twice; its flag is set once.
        for position in changed where sessions[position].isChanged {
            sessions[position].isChanged = false
            rows.append(row(at: position))
        }
        changed.removeAll(keepingCapacity: true)
        let gone = removed.filter { positions[$0] == nil }
        removed.removeAll(keepingCapacity: true)
        return (rows, gone)
    }

    private func row(at position: Int) -> SessionRow {
        let session = sessions[position]
        return SessionRow(
            client: session.client, opened: session.opened, acknowledgedBelow: session.acknowledgedBelow,
            lastIndex: session.lastIndex, replies: Array(session.replies))
    }
}

extension SessionTable.Session {
    /// The recorded reply to request `number`.
    func reply(to number: UInt64) -> StoredReply? {
        guard number <= highestNumber else { return nil }
        let found = replies.search(for: number)
        return found.isFound ? replies[found.offset].reply : nil
    }

    /// Drops the acknowledged replies and adds one. Returns by how many bytes the session grew.
    fileprivate mutating func record(_ reply: StoredReply, to number: UInt64, acknowledgedBelow: UInt64) -> Int {
        let before = bytes
        lastIndex = reply.index
        replyIndexes = nil
        if acknowledgedBelow > self.acknowledgedBelow {
            self.acknowledgedBelow = acknowledgedBelow
            while let kept = replies.popFirst() {
                guard kept.number < acknowledgedBelow else {
                    replies.prepend(kept)
                    break
                }
                bytes -= SessionTable.size(of: kept.reply)
            }
        }
        guard number >= self.acknowledgedBelow else { return bytes - before }
        if number > highestNumber {
            highestNumber = number
            replies.append(NumberedReply(number: number, reply: reply))
        } else {
            let found = replies.search(for: number)
            // The first answer is kept.
            if found.isFound { return bytes - before }
            replies.insert(NumberedReply(number: number, reply: reply), at: found.offset)
        }
        bytes += SessionTable.size(of: reply)
        return bytes - before
    }
}

extension StoredReply {
    mutating func blank() {
        revision = 0
        fingerprint = 0
        outcome = outcome.blanked
    }
}

extension Deque<NumberedReply> {
    /// Where the reply to request `number` is or would be.
    fileprivate func search(for number: UInt64) -> (offset: Int, isFound: Bool) {
        var low = 0
        var high = count
        while low < high {
            let middle = (low + high) / 2
            if self[middle].number < number { low = middle + 1 } else { high = middle }
        }
        return (low, low < count && self[low].number == number)
    }
}
