internal import HoldfastEntities
internal import HoldfastJSON
package import HoldfastPrimitives

/// Finds the timers, messages, follow-ups and effects that a program cannot read: those that are pending, and those
/// that the serving code may still send.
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
    /// By the sending kind, the receiving kind and the command's name.
    private var latest: [[String]: Sending] = [:]
    private var servingVersions: [String: UInt32] = [:]
    private var lastTerms: [GroupID: Term] = [:]

    /// Commands to other kinds are skipped, because another program may run those.
    /// - Parameter effects: reads an effect's payload, by the effect's name.
    package init(for kinds: [KindRuntime], effects: [String: @Sendable ([UInt8]) throws -> Void]) {
        self.kinds = kinds
        self.effects = effects
    }

    /// - Parameter kind: the kind of the entity that created the item.
    package mutating func check(_ item: WorkItem, of kind: String) {
        if case .perform(let effect) = item.order {
            if effects[effect.effect] == nil { unhandledEffects.insert(effect.effect) }
            do { try effects[effect.effect]?(effect.payload.bytes) } catch {
                note(Finding(kind: kind, name: effect.effect, entity: item.entity, reason: "\(error)"))
            }
        }
        for command in SentCommand.all(in: item.order, of: item.entity, kind: kind) {
            if let finding = finding(in: command) { note(finding) }
        }
    }

    /// Learns from an entry what the kind's code sends.
    package mutating func follow(_ entry: Entry, of kind: String, in group: GroupID) {
        lastTerms[group] = entry.term
        guard entry.type == .record, let record = try? EntryRecord(encoded: entry.payload), let details = record.details
        else { return }
        servingVersions[kind] = max(servingVersions[kind] ?? 0, details.version)
        guard !details.actions.isEmpty else { return }
        let entity = String(decoding: record.entity, as: UTF8.self)
        for command in record.actions.flatMap({ SentCommand.all(in: $0, of: entity, kind: kind) }) {
            let sent = Sending(
                command: command, version: details.version, time: record.recordedAt, group: group, term: entry.term)
            let route = [kind, command.kind, command.name]
            if latest[route].map({ ($0.version, $0.time) <= (sent.version, sent.time) }) ?? true {
                latest[route] = sent
            }
        }
    }

    /// The commands that the serving code may send again, and that the program cannot read.
    ///
    /// Only the latest one of each name counts, and only if the sender's serving version has sent it. Earlier ones may
    /// come from code that no longer runs. Built-in receivers are skipped, as they refuse what they cannot read.
    ///
    /// Code can stop sending a command without a new version. So only a command from its shard's last term is certain
    /// to come from the running code, because a restart begins a new term.
    package var unreadableIfSentAgain: [(sender: String, finding: Finding, isByCurrentLeader: Bool)] {
        latest.sorted { $0.key.lexicographicallyPrecedes($1.key) }.compactMap { route, sent in
            guard sent.version == servingVersions[route[0]],
                !kinds.contains(where: { $0.name == sent.command.kind && $0.isBuiltIn })
            else { return nil }
            return finding(in: sent.command).map { (route[0], $0, sent.term == lastTerms[sent.group]) }
        }
    }

    private func finding(in command: SentCommand) -> Finding? {
        guard let type = kinds.first(where: { $0.name == command.kind })?.entity,
            let reason = type.problem(reading: command.payload.bytes, named: command.name, isOwn: command.isOwn)
        else { return nil }
        return Finding(kind: command.kind, name: command.name, entity: command.entity, reason: reason)
    }

    private mutating func note(_ finding: Finding) {
        if let index = unreadable.firstIndex(where: { $0.kind == finding.kind && $0.name == finding.name }) {
            unreadable[index].count += 1
        } else {
            unreadable.append(finding)
        }
    }

    private struct Sending {
        var command: SentCommand
        /// The version of the sender's code.
        var version: UInt32
        var time: WallTime
        var group: GroupID
        var term: Term
    }
}

/// The command of a message, timer or follow-up.
private struct SentCommand {
    /// The receiver.
    var kind: String
    var entity: String
    var name: String
    var payload: JSONText
    /// Whether the entity sends it to itself.
    var isOwn = true

    static func all(in order: Action, of entity: String, kind: String) -> [SentCommand] {
        func own(_ followUps: FollowUp?...) -> [SentCommand] {
            followUps.compactMap { $0.map { Self(kind: kind, entity: entity, name: $0.command, payload: $0.payload) } }
        }
        switch order {
        case .timer(let timer): return [Self(kind: kind, entity: entity, name: timer.command, payload: timer.payload)]
        case .tell(let message):
            let command = Self(
                kind: message.kind, entity: message.id, name: message.command, payload: message.payload, isOwn: false)
            return [command] + own(message.replied, message.refusalFollowUp)
        case .perform(let effect): return own(effect.done, effect.failed)
        default: return []
        }
    }
}
