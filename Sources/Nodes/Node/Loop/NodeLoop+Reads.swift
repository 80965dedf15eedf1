internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastJournal
internal import HoldfastPrimitives
internal import HoldfastShards
internal import NIOCore
internal import Synchronization

/// Reads from the journal for operators' tools.
///
/// Damage found here is reported to the tool and does not end the node. It does when a peer or caller needs the damaged
/// data.
extension NodeLoop {
    func inquire(_ load: EngineOutputs.InquiryLoad) {
        let group = load.inquiry.group
        switch load.inquiry.question {
        case .entries(let from, let through):
            let answer = answering(load.token)
            journal.entries(group, from: from, through: through, bytesMax: ReplicaInquiry.pageBytes) { result in
                answer(result.map { .document(EntryPage(entries: $0.entries).encoded()) })
            }
        case .digest(let from, let through):
            let answer = answering(load.token)
            journal.digest(group, from: from, through: through, bytesMax: ReplicaInquiry.digestBytes) { result in
                answer(result.map { Self.document($0) })
            }
        case .checkpoint(let offset): sendCheckpoint(load, from: offset)
        case .states(let index, let after):
            let answer = answering(load.token)
            journal.states(group, at: index, after: after) { result in answer(result.map { .document($0.encoded()) }) }
        case .standing, .hold, .release, .remake: preconditionFailure("the engine answers it without the disk")
        }
    }

    func answering(_ token: UInt64) -> @Sendable (Result<Response, JournalError>) -> Void {
        let bound = NIOLoopBound(self, eventLoop: loop)
        return { result in
            let node = bound.value
            guard !node.hasStopped else { return }
            node.beginTurn()
            node.tickets[token] = nil
            node.engine.inquiryAnswered(token, Self.response(result))
            node.flush()
        }
    }

    private static func response(_ result: Result<Response, JournalError>) -> Response {
        switch result {
        case .success(let response): response
        case .failure(let error): .failed(RequestFailure(.invalid, Failure.Code(error.code.description), error.message))
        }
    }

    static func document(_ value: some Encodable) -> Response {
        do throws(JSONError) { return .document(try JSON.encode(value)) } catch {
            return .failed(RequestFailure(.invalid, .unstorable, "the answer has no JSON: \(error)"))
        }
    }

    /// A checkpoint is read and encoded once, and kept while its pieces are requested.
    private func sendCheckpoint(_ load: EngineOutputs.InquiryLoad, from offset: UInt64) {
        let group = load.inquiry.group
        if offset > 0, let kept = keptCheckpoint, kept.group == group {
            keptCheckpoint?.until = clock.now + Self.keepingTime
            return answering(load.token)(.success(Self.part(of: kept.checkpoint, from: offset)))
        }
        let bound = NIOLoopBound(self, eventLoop: loop)
        let answer = answering(load.token)
        journal.checkpoint(of: group) { result in
            switch result {
            case .success(let found?):
                let node = bound.value
                node.keptCheckpoint = KeptCheckpoint(
                    group: group, checkpoint: found, until: node.clock.now + Self.keepingTime)
                answer(.success(Self.part(of: found, from: offset)))
            case .success(nil):
                answer(
                    .success(
                        .failed(RequestFailure(.invalid, Failure.Code("no-checkpoint"), "there is no checkpoint yet"))))
            case .failure(let error): answer(.failure(error))
            }
        }
    }

    /// The tool may be gone.
    func forgetCheckpoint() {
        if let kept = keptCheckpoint, kept.until < clock.now { keptCheckpoint = nil }
    }

    private static let keepingTime = Span.seconds(10)

    private static func part(of checkpoint: EncodedCheckpoint, from offset: UInt64) -> Response {
        let start = Int(clamping: min(offset, UInt64(checkpoint.bytes.count)))
        let end = min(checkpoint.bytes.count, start + ReplicaInquiry.pageBytes)
        return .document(
            CheckpointPart(
                point: checkpoint.point, bytesTotal: UInt64(checkpoint.bytes.count), offset: UInt64(start),
                bytes: Array(checkpoint.bytes[start..<end])
            ).encoded())
    }
}

/// A checkpoint that a tool is fetching.
struct KeptCheckpoint {
    var group: GroupID
    var checkpoint: EncodedCheckpoint
    var until: Instant
}

/// Reads lists and feeds from the journal.
extension NodeLoop {
    func load(_ load: EngineOutputs.ShardLoad) {
        let answer = answering(load.token)
        let ticket = ReadTicket()
        tickets[load.token] = ticket
        switch load.question.topic {
        case .events(let selection):
            journal.feed(
                load.group, selection, through: load.through, as: load.form, isWanted: { ticket.isWanted }
            ) { result in
                answer(result.map { .document($0) })
            }
        case .traces(let entity):
            journal.traces(load.group, of: entity, through: load.through) { result in answer(result.map(Self.document))
            }
        case .work, .settle, .code, .erase, .erasure, .activate, .mark, .erasures:
            preconditionFailure("the engine answers it without the disk")
        case .entities(let selection):
            journal.entities(
                load.group, selection, changed: load.changed ?? [], quarantined: load.quarantined,
                isWanted: { ticket.isWanted }
            ) { result in
                answer(result.map(Self.response))
            }
        }
    }

    private static func response(_ page: Result<EntityPage, ConditionError>) -> Response {
        switch page {
        case .success(let page): document(page)
        case .failure(let error): .failed(RequestFailure(.invalid, .badExpression, error.message))
        }
    }
}

/// Whether a caller still waits for a read. The event loop sets it, and the journal's thread checks it.
final class ReadTicket: Sendable {
    private let wanted = Mutex(true)

    var isWanted: Bool { wanted.withLock { $0 } }
    func tear() { wanted.withLock { $0 = false } }
}

extension EventPage {
    /// The answer for a page of the journal. A page that has reached a limit may not be the last.
    static func response(_ stored: [StoredEvent], limit: Int, through: LogIndex, as form: EventForm?) -> Response {
        let events = stored.map { event in
            var shown = EntityEvent(
                revision: event.revision, index: event.index, term: event.term, event: JSONText(checked: event.event),
                version: event.version,
                requestID: event.request?.key, caller: event.caller, recordedAt: event.recordedAt.milliseconds)
            // One that cannot be read is shown as it is.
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
