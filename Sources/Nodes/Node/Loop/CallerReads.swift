internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastJournal
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastQueries
internal import HoldfastShards
internal import NIOCore
internal import Synchronization

/// Runs the engine's `JournalRead`s on the journal's threads, and turns what they find into answers. Confined to the
/// node's loop.
final class CallerReads {
    private let journal: Journal
    private let loop: any EventLoop
    private let clock = MonotonicClock()
    private var tickets: [UInt64: ReadTicket] = [:]
    /// The tokens of the reads of events that were passed to the journal's threads.
    private var eventReads = WaitQueue<UInt64>()
    /// A checkpoint is read and encoded once, and kept while a tool fetches its pieces.
    private var kept: [GroupID: (checkpoint: CheckpointFile, until: Instant)] = [:]
    /// Reading millions of keys takes longer than one attempt of a request, so later attempts join the read.
    private var checkpointReaders: [GroupID: [(offset: UInt64, answer: Completion)]] = [:]
    /// An archiver uploads between two pieces.
    private static let keepingTime = Span.seconds(60)

    typealias Completion = @Sendable (Result<Response, JournalError>) -> Void

    init(journal: Journal, loop: any EventLoop) {
        self.journal = journal
        self.loop = loop
    }

    /// - Parameter completion: called later, on the loop. Only damage in an entity's history is a failure, which ends the
    ///   node; other readers get the error as their answer.
    /// - Parameter traces: called instead with an entity's traces, which the engine goes on with.
    func begin(
        _ read: JournalRead, traces: @escaping @Sendable (Result<ShardMachine.Traces, JournalError>) -> Void,
        completion: @escaping Completion
    ) {
        let ticket = ReadTicket()
        tickets[read.token] = ticket
        let (group, through) = (read.group, read.through)
        let answer: Completion = { result in
            completion(
                result.flatMapError {
                    .success(.failed(RequestFailure(.invalid, Failure.Code($0.code.description), $0.message)))
                })
        }
        switch read.subject {
        case .history(let history):
            eventReads.append(read.token, now: clock.now)
            events(history, of: read, ticket, completion)
        case .erasures(let first):
            journal.erasures(group, from: first, stale: read.stale) { answer($0.map(Response.json)) }
        case .feed(let selection):
            eventReads.append(read.token, now: clock.now)
            journal.feed(
                group, selection, through: through, as: read.form, stale: read.stale, isWanted: ticket.isWanted
            ) { answer($0.map(Response.document)) }
        case .traces(let entity):
            journal.traces(group, of: entity, through: through, pepper: read.pepper, isWanted: ticket.isWanted) {
                result in
                if case .failure(let error) = result { answer(.failure(error)) } else { traces(result) }
            }
        case .list(let selection, let changed, let quarantined):
            journal.entities(
                group, selection, changed: changed, quarantined: quarantined, stale: read.stale,
                isWanted: ticket.isWanted
            ) {
                answer($0.map { Self.response($0, stateVersion: read.stateVersion) })
            }
        case .entries(let from, let through):
            journal.entries(group, from: from, through: through, bytesMax: ReplicaInquiry.pageBytes) {
                answer($0.map { .document(EntryPage(entries: $0.entries).encoded()) })
            }
        case .digest(let from, let through):
            journal.digest(group, from: from, through: through, bytesMax: ReplicaInquiry.digestBytes) {
                answer($0.map(Response.json))
            }
        case .states(let index, let after):
            journal.states(group, at: index, after: after) { answer($0.map { .document($0.encoded()) }) }
        case .checkpoint(let offset): checkpoint(of: group, from: offset, answer)
        }
    }

    /// The tombstone is read last, so that an erasure in the meantime cannot leave a history without its beginning.
    private func events(
        _ history: EntityHistory, of read: JournalRead, _ ticket: ReadTicket, _ completion: @escaping Completion
    ) {
        let limit = Int(history.limit)
        journal.events(
            read.group, entity: history.entity, after: history.after, limit: limit, from: history.from,
            committed: read.through, bytesMax: EntityHistory.pageBytesMax, isWanted: ticket.isWanted
        ) { [journal] events in
            let page = events.map { EventPage.response($0, limit: limit, through: read.through, as: read.form) }
            guard let load = read.tombstoneLoad, case .success(let response) = page else { return completion(page) }
            journal.load(read.group, [load]) { results in
                completion(
                    results.map {
                        history.failure(ifErasedAt: $0.first?.tombstone?.revision).map(Response.failed) ?? response
                    })
            }
        }
    }

    /// The read is answered, or nobody waits for it any more.
    func end(_ token: UInt64) { tickets.removeValue(forKey: token)?.cancel() }

    /// How long the oldest open read of events has waited for the journal's threads.
    func eventDelay() -> Span {
        _ = eventReads.remove { tickets[$0] == nil }
        return eventReads.delay(now: clock.now)
    }

    /// The tool that fetched a checkpoint may be gone.
    func tick() { if !kept.isEmpty { kept = kept.filter { $0.value.until >= clock.now } } }

    private func checkpoint(of group: GroupID, from offset: UInt64, _ answer: @escaping Completion) {
        if offset > 0, let checkpoint = kept[group]?.checkpoint {
            return send(checkpoint, of: group, from: offset, answer)
        }
        checkpointReaders[group, default: []].append((offset, answer))
        guard checkpointReaders[group]?.count == 1 else { return }
        let bound = NIOLoopBound(self, eventLoop: loop)
        journal.checkpointFile(of: group) { bound.value.checkpointRead($0, of: group) }
    }

    private func checkpointRead(_ result: Result<CheckpointFile?, JournalError>, of group: GroupID) {
        let missing = RequestFailure(.invalid, Failure.Code("no-checkpoint"), "there is no checkpoint yet")
        for (offset, answer) in checkpointReaders.removeValue(forKey: group) ?? [] {
            if case .success(let found?) = result {
                send(found, of: group, from: offset, answer)
            } else {
                answer(result.map { _ in .failed(missing) })
            }
        }
    }

    private func send(
        _ checkpoint: CheckpointFile, of group: GroupID, from offset: UInt64, _ answer: @escaping Completion
    ) {
        let start = Int(clamping: min(offset, UInt64(checkpoint.count)))
        kept[group] = (checkpoint, clock.now + Self.keepingTime)
        let bound = NIOLoopBound(self, eventLoop: loop)
        BlockingThread.run("checkpoint") { [loop] in
            let part = checkpoint.read(from: start, limit: ReplicaInquiry.pageBytes).map {
                CheckpointPart(
                    point: checkpoint.point, bytesTotal: UInt64(checkpoint.count), offset: UInt64(start), bytes: $0)
            }
            let unread = RequestFailure(.invalid, .unavailable, "the copy of the checkpoint cannot be read")
            let response = part.map { Response.document($0.encoded()) } ?? .failed(unread)
            let isDone = part.map { start + $0.bytes.count == checkpoint.count } ?? true
            loop.execute {
                if isDone { bound.value.kept[group] = nil }
                answer(.success(response))
            }
        }
    }

    private static func response(_ page: Result<EntityPage, ConditionError>, stateVersion: UInt32?) -> Response {
        switch page {
        case .success(var page):
            page.stateVersion = stateVersion
            return .document(page.encoded())
        case .failure(let error): return .failed(RequestFailure(.invalid, error.code, error.message))
        }
    }
}

/// Whether a caller still waits for a read. The event loop sets it, and the journal's thread checks it.
private final class ReadTicket: Sendable {
    private let wanted = Mutex(true)

    func isWanted() -> Bool { wanted.withLock { $0 } }
    func cancel() { wanted.withLock { $0 = false } }
}

extension EventPage {
    /// The answer for a page of the journal. A page that has reached a limit may not be the last.
    static func response(_ stored: [StoredEvent], limit: Int, through: LogIndex, as form: EventUpcaster?) -> Response {
        let events = stored.map { event in
            var shown = EntityEvent(
                revision: event.revision, index: event.index, term: event.term, event: JSONText(checked: event.event),
                version: event.version,
                requestID: event.request?.key, caller: event.caller, recordedAt: event.recordedAt.milliseconds)
            shown.counterChange = event.counterChange
            // An event that cannot be upcast is shown as stored.
            if let form, event.version < form.version, let parts = try? form.read(event.event, of: event.version),
                parts != [event.event]
            {
                shown.today = parts.map { JSONText(checked: $0) }
            }
            return shown
        }
        let bytes = stored.reduce(0) { $0 + $1.event.count }
        let page = EventPage(
            events: events, through: through, isLast: stored.count < limit && bytes < EntityHistory.pageBytesMax)
        do throws(JSONError) {
            return .document(try JSON.encode(page, reserving: bytes + 128 * stored.count + 64))
        } catch {
            return .failed(
                RequestFailure(.invalid, .quarantined, "the entity's events cannot be written as JSON: \(error)"))
        }
    }
}

extension RequestID {
    /// The caller's idempotency key.
    fileprivate var key: String? {
        if case .key(let bytes) = self { String(decoding: bytes, as: UTF8.self) } else { nil }
    }
}
