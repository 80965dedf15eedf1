internal import HoldfastEntities
internal import HoldfastJSON

/// Finds the pending timers, messages, follow-ups and effects that a program cannot read, and would therefore park.
package struct WorkReview {
    package struct Finding: Encodable, Sendable {
        /// The kind that would receive the command, or that requested the effect.
        package var kind: String
        /// The name of the command or effect.
        package var name: String
        /// How many there are, and the entity and the error of the first one.
        package var count = 1
        package var entity: String
        package var reason: String
    }

    package private(set) var unreadable: [Finding] = []
    /// The names of pending effects for which the program has no handler.
    package private(set) var unhandledEffects: Set<String> = []
    private let kinds: [KindRuntime]
    private let effects: [String: @Sendable ([UInt8]) throws -> Void]

    /// Commands to other kinds are skipped, because another program may run those.
    /// - Parameter effects: reads an effect's payload, by the effect's name.
    package init(for kinds: [KindRuntime], effects: [String: @Sendable ([UInt8]) throws -> Void]) {
        self.kinds = kinds
        self.effects = effects
    }

    /// - Parameter kind: the kind of the entity that created the item.
    package mutating func check(_ item: WorkItem, of kind: String) {
        var followUps: [FollowUp?] = []
        switch item.order {
        case .timer(let timer): check(timer.command, timer.payload, to: item.entity, of: kind)
        case .tell(let message):
            check(message.command, message.payload, to: message.id, of: message.kind)
            followUps = [message.replied, message.refused]
        case .perform(let effect):
            if effects[effect.effect] == nil { unhandledEffects.insert(effect.effect) }
            do { try effects[effect.effect]?(effect.payload.bytes) } catch {
                note(Finding(kind: kind, name: effect.effect, entity: item.entity, reason: "\(error)"))
            }
            followUps = [effect.done, effect.failed]
        default: break
        }
        for case let next? in followUps { check(next.command, next.payload, to: item.entity, of: kind) }
    }

    private mutating func check(_ command: String, _ payload: JSONText, to entity: String, of kind: String) {
        guard let type = kinds.first(where: { $0.name == kind })?.entity,
            let reason = Self.problem(reading: payload.bytes, named: command, by: type)
        else { return }
        note(Finding(kind: kind, name: command, entity: entity, reason: reason))
    }

    private mutating func note(_ finding: Finding) {
        if let index = unreadable.firstIndex(where: { $0.kind == finding.kind && $0.name == finding.name }) {
            unreadable[index].count += 1
        } else {
            unreadable.append(finding)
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
