internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastRaft
internal import HoldfastShards

extension Engine {
    func erase(_ entity: [UInt8], _ traces: [UInt8], _ pending: Pending, _ replica: Replica) {
        guard !isHeld(replica) else { return enqueue(pending, in: replica) }
        guard !disk.isImpaired else {
            return respond(to: pending.origin, .failed(disk.isFull ? .diskFull : .diskStuck))
        }
        guard let traces = try? JSON.decode(ShardMachine.Traces.self, from: traces) else {
            return respond(
                to: pending.origin,
                .failed(RequestFailure(.invalid, .malformed, "the traces of the entity cannot be read")))
        }
        let (through, last) = (LogIndex(traces.through), replica.raft.lastIndex)
        // Later events must still be in memory; otherwise the caller asks for the traces again.
        guard through <= last, replica.raft.snapshotPoint(at: through) != nil else {
            let words =
                "the shard has gone on too far since the entity's traces were looked up; nothing was erased: look them up again"
            return respond(to: pending.origin, .failed(RequestFailure(.invalid, .conflict, words)))
        }
        let later = through < last ? replica.raft.entries(from: through.next, through: last) : []
        switch replica.shard!.submitErasure(of: entity, traces, later: later, wall: time, at: now, salt: salt()) {
        case .propose(let record):
            guard
                case .appended(let index, let term) = replica.raft.propose(
                    .record, record.payload, into: &replica.outputs)
            else {
                return respond(to: pending.origin, .failed(.moving))
            }
            replica.shard!.proposed(record, at: index, term: term)
            touch(replica)
            notice("forgets an entity", group: replica.group)
            tell(
                ErasureReceipt(index: index, term: term, revision: replica.shard!.newestRevision(of: entity)),
                after: index, pending, replica)
        case .done(let earlier):
            tell(
                ErasureReceipt(index: earlier.index, term: earlier.term, revision: earlier.revision),
                after: replica.applied, pending, replica)
        case .needs(let load): park(pending, load, replica)
        case .reject(let failure): respond(to: pending.origin, .failed(RequestFailure(rejection: failure)))
        case .answer, .attach, .mustBeTried: respond(to: pending.origin, .failed(.moving))
        }
    }

    private func tell(_ receipt: some Encodable, after index: LogIndex, _ pending: Pending, _ replica: Replica) {
        // Numbers and text always encode.
        hold(.document((try? JSON.encode(receipt)) ?? []), after: index, for: pending, in: replica)
    }

    /// A member that has a checkpoint behind the erasure has removed everything before it from its journal.
    func tellErasure(_ index: LogIndex, _ pending: Pending, _ replica: Replica) {
        var standing = ErasureStanding(clean: [], pending: [])
        for member in replica.raft.configuration.members {
            let written = member == node ? replica.checkpoints.written : replica.checkpoints.held[member] ?? .zero
            if written >= index {
                standing.clean.append(member)
            } else {
                let isHere = member == node || isFit(member)
                standing.pending.append(
                    ErasureStanding.Pending(
                        node: member, reason: isHere ? "it has not wiped its journal yet" : "it cannot be reached"))
            }
        }
        tell(standing, after: replica.applied, pending, replica)
    }

    /// The caller asks for events from before the erasure.
    func erased(_ history: EntityHistory, _ replica: Replica) -> RequestFailure? {
        guard let origin = replica.shard?.origin(of: history.entity), history.after < origin else { return nil }
        return RequestFailure(
            .invalid, .erased,
            "the entity was erased at revision \(origin), and what it was before is gone, on purpose; ask for events after revision \(origin)"
        )
    }
}
