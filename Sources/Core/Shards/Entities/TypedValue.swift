import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives

/// The only implementation of `EntityValue`.
final class TypedValue<E: Entity>: EntityValue {
    let entity: E
    let kind: TypedKind<E>

    init(_ entity: E, of kind: TypedKind<E>) {
        self.entity = entity
        self.kind = kind
    }

    func decide(command name: String, payload: [UInt8], in context: Context) -> Decided {
        guard let place = kind.commands[name] else { return .failed(kind.unknownCommand(name)) }
        do throws(Failure) {
            switch try kind.decisions[place](payload, entity, context) {
            case .refused(let json, let message):
                return .unchanged(Outcome(json: json, refusalMessage: message), [])
            case .decided(let events, let reply, let actions):
                return events.isEmpty
                    ? .unchanged(Outcome(json: reply), actions)
                    : try record(events, reply: reply, actions, of: name)
            }
        } catch {
            return .failed(error)
        }
    }

    /// Applies events after a round trip through JSON. So the leader's state is the one that a replay gives, and an
    /// event that cannot be read back never gets into the journal.
    private func record(_ events: [E.Event], reply: [UInt8], _ actions: [Action], of name: String)
        throws(Failure) -> Decided
    {
        let bytes = try encode(events, of: name)
        let (next, count): (value: any EntityValue, count: Int)
        do throws(Unreadable) {
            (next, count) = try applying(EventRun(bytes, of: E.version))
            guard count == events.count else {
                throw Unreadable(reason: "\(events.count) were written and \(count) read back")
            }
        } catch {
            throw Failure(.unstorable, "an event of \(name) cannot be read back: \(error.reason)")
        }
        if kind.triesStates { try tryState(next, after: name) }
        return .changed(events: bytes, count: count, next: next, reply: reply, actions)
    }

    /// Refuses what a checkpoint could not store, such as an infinite sum or a state that is nested too deeply (hazard
    /// unstorable).
    private func tryState(_ next: any EntityValue, after name: String) throws(Failure) {
        do throws(Unreadable) {
            let bytes = try next.encoded()
            do throws(JSONError) { _ = try kind.states.decode(bytes) } catch { throw Unreadable(reason: "\(error)") }
        } catch {
            throw Failure(
                .unstorable,
                "the state after \(name) cannot be stored and read back: \(error.reason). Nothing happened; the entity stays as it was."
            )
        }
    }

    func answer(query name: String, payload: [UInt8]) throws(Failure) -> [UInt8] {
        guard let answer = kind.queries[name] else { throw kind.unknownQuery(name) }
        return try answer(payload, entity)
    }

    /// One event is the rule, and is faster to encode without the array.
    private func encode(_ events: [E.Event], of name: String) throws(Failure) -> [UInt8] {
        let first = EventArray.array(of: try write(events[0], kind.events, as: "an event of \(name)"))
        if events.count == 1, first.count <= Limits.payloadBytesMax { return first }
        var arrays = [first]
        var size = first.count
        for event in events.dropFirst() {
            arrays.append(EventArray.array(of: try write(event, kind.events, as: "an event of \(name)")))
            size += arrays[arrays.count - 1].count
            if size > Limits.payloadBytesMax { break }
        }
        guard size <= Limits.payloadBytesMax else {
            throw Failure(.tooLarge, "the events of \(name) take more than \(Limits.payloadBytesMax) bytes as JSON")
        }
        return EventArray.joined(arrays)
    }

    func applying(_ run: EventRun) throws(Unreadable) -> (value: any EntityValue, count: Int) {
        var entity = entity
        var count = 0
        let isArray = try EventArray.forEachElement(of: run.events) { (range) throws(Unreadable) in
            do throws(JSONError) {
                let event = Array(run.events[range])
                // The same as `E.read`, without an array for the usual single event.
                if run.version >= E.version {
                    entity.apply(try kind.events.decode(event))
                } else {
                    for event in try E.read(event, of: run.version, by: kind.events) { entity.apply(event) }
                }
            } catch {
                throw Unreadable(reason: "\(error)")
            }
            count += 1
        }
        guard isArray else { throw Unreadable(reason: "the events are not a JSON array") }
        return (TypedValue(entity, of: kind), count)
    }

    func encoded() throws(Unreadable) -> [UInt8] {
        do throws(JSONError) {
            return try kind.states.encode(entity)
        } catch {
            throw Unreadable(reason: "\(error)")
        }
    }
}
