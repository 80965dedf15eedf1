internal import HoldfastEntities
internal import HoldfastJSON

/// Finds the stored commands of timers, messages and follow-ups that a program cannot read, and would therefore park.
package struct PendingCommands {
    package struct Finding: Encodable, Sendable {
        /// The kind that would receive the command.
        package var kind: String
        package var command: String
        /// How many there are, and the receiver and the error of the first one.
        package var count = 1
        package var entity: String
        package var reason: String
    }

    package private(set) var unreadable: [Finding] = []
    private let kinds: [KindRuntime]

    /// Commands to other kinds are skipped, because another program may run those.
    package init(for kinds: [KindRuntime]) { self.kinds = kinds }

    /// - Parameter kind: the kind of the entity that created the item.
    package mutating func check(_ item: WorkItem, of kind: String) {
        var followUps: [FollowUp?] = []
        switch item.order {
        case .timer(let timer): check(timer.command, timer.payload, to: item.entity, of: kind)
        case .tell(let message):
            check(message.command, message.payload, to: message.id, of: message.kind)
            followUps = [message.replied, message.refused]
        case .perform(let effect): followUps = [effect.done, effect.failed]
        default: break
        }
        for case let next? in followUps { check(next.command, next.payload, to: item.entity, of: kind) }
    }

    private mutating func check(_ command: String, _ payload: JSONText, to entity: String, of kind: String) {
        guard let type = kinds.first(where: { $0.name == kind })?.entity,
            let reason = Self.problem(reading: payload.bytes, named: command, by: type)
        else { return }
        if let index = unreadable.firstIndex(where: { $0.kind == kind && $0.command == command }) {
            unreadable[index].count += 1
        } else {
            unreadable.append(Finding(kind: kind, command: command, entity: entity, reason: reason))
        }
    }

    private static func problem<E: Entity>(reading payload: [UInt8], named name: String, by _: E.Type) -> String? {
        func read<C: Command<E>>(_: C.Type) -> String? {
            do throws(JSONError) {
                _ = try JSONCoder<C>().decode(payload, isWhole: !C.ignoresUnknownMembers)
                return nil
            } catch {
                return "\(error)"
            }
        }
        guard let listed = E.commands.listed.first(where: { $0.name == name }) else {
            return "the kind has no such command"
        }
        return read(listed.type)
    }
}
