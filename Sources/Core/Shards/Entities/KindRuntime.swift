public import HoldfastEntities
package import HoldfastJSON
import HoldfastPrimitives

/// A type-erased kind of entity: what a shard needs to decide, apply, query and store.
package struct KindRuntime: Sendable {
    package let name: String
    /// The version of the program's code for the kind; recorded with each decision.
    package let version: UInt32
    /// The stable names of the commands and queries that clients may send, as listed.
    package let commands: [String]
    package let queries: [String]
    /// The type itself, for descriptions.
    package let entity: any Entity.Type
    /// Converts events of earlier versions.
    package let upcasts: Upcasts
    /// The entity before its first event.
    let initial: any EntityValue
    fileprivate let replay: @Sendable () -> any ReplayedState
    /// Nil where only versions are compared, as for built-in kinds.
    package var form: KindForm?
    /// The types by which expressions compare the state's fields. Nil if they cannot be derived.
    package var stateSchema: JSONValue?
    /// Whether the kind's code is part of Holdfast. Such code is not suspected when another node is lost, and a
    /// restore does not suspend its timers.
    package var isBuiltIn = false
    /// False if the kind is known to have no `upgrade`.
    package var mayUpgradeStates = true
    /// Whether `version` has a type that release 0.11 ignored.
    let isVersionNewlyRead: Bool
    /// Whether states without a version can be used, as the kind has never changed.
    package let isSteady: Bool
    let timersBeforeCommands: [String]
    /// Decodes what `encoded()` gave.
    let decodeState: @Sendable ([UInt8]) throws(Unreadable) -> any EntityValue
    private let findUnreadable: @Sendable (EventRun) -> UnreadableEvent?
    /// Converts a state of an earlier version by the author's `upgrade`; nil to rebuild it from events.
    let upgradeState: @Sendable ([UInt8], _ version: UInt32) throws(Unreadable) -> (any EntityValue)?
    /// The unread fields of a run's events, each with its event's position in the run. Skips unreadable events.
    package let unreadInEvents: @Sendable (EventRun) -> [(field: UnreadField, offset: Int)]
    /// The unread fields of a state of an earlier version, if the author's `upgrade` converts it.
    package let unreadInState: @Sendable ([UInt8], _ version: UInt32) -> [UnreadField]

    package typealias UnreadHandler = @Sendable (UnreadField) -> Void
    package typealias MissedHandler = @Sendable (_ followUp: String, _ message: String, _ field: String?) -> Void

    /// Traps if the kind's name is malformed.
    package init<E: Entity>(_ type: E.Type) { self.init(type, reportUnread: nil) }

    /// - Parameters:
    ///   - reportUnread: called, on any thread, whenever a state is made from data of an earlier version that has an
    ///     unread field.
    ///   - reportMissed: called whenever a follow-up is accepted despite `WorkAnswer.missed`.
    ///   - appliesTwice: whether a debug build rejects a command whose events do not give the same state twice.
    package init<E: Entity>(
        _ type: E.Type, reportUnread: UnreadHandler?, reportMissed: MissedHandler? = nil, appliesTwice: Bool = false
    ) {
        precondition(StableName.isValid(E.kind), "\(E.self) is named \"\(E.kind)\": \(StableName.rule)")
        self.init(
            type, name: E.kind, version: E.versionNumber, reportUnread: reportUnread, reportMissed: reportMissed,
            appliesTwice: appliesTwice)
    }

    private init<E: Entity>(
        _: E.Type, name: String, version: UInt32, reportUnread: UnreadHandler? = nil,
        reportMissed: MissedHandler? = nil,
        appliesTwice: Bool = false
    ) {
        self.name = name
        self.version = version
        isVersionNewlyRead = E.VersionType.self != UInt32.self
        isSteady = E.self is any SteadyEntity.Type
        timersBeforeCommands = E.timersBeforeCommands
        commands = E.commands.offered.map(\.name)
        queries = E.queries.listed.map(\.name)
        entity = E.self
        upcasts = E.upcasts
        let kind = TypedKind<E>(reportUnread: reportUnread, reportMissed: reportMissed, appliesTwice: appliesTwice)
        initial = TypedValue(E(), of: kind)
        replay = { TypedReplay(kind: kind) }
        decodeState = { (state: [UInt8]) throws(Unreadable) -> any EntityValue in
            do throws(JSONError) {
                return TypedValue(try kind.states.decode(state), of: kind, bytes: state.count)
            } catch {
                throw Unreadable(reason: "\(error)")
            }
        }
        findUnreadable = { run in
            var found: UnreadableEvent?
            var offset = 0
            let isArray = EventArray.forEachElement(of: run.events) { range in
                guard found == nil else { return }
                let event = Array(run.events[range])
                do throws(JSONError) { _ = try E.read(event, of: run.version, by: kind.events) } catch {
                    found = UnreadableEvent(event: event, offset: offset, reason: "\(error)")
                }
                offset += 1
            }
            return found
                ?? (isArray ? nil : UnreadableEvent(event: [], offset: 0, reason: "the events are not a JSON array"))
        }
        unreadInEvents = { [upcasts] run in
            var found: [(field: UnreadField, offset: Int)] = []
            var offset = 0
            _ = EventArray.forEachElement(of: run.events) { range in
                let event = Array(run.events[range])
                let fields = try? E.unreadFields(inEvent: upcasts.upcast(event, of: run.version), by: kind.events)
                for field in fields ?? [] { found.append((field, offset)) }
                offset += 1
            }
            return found
        }
        unreadInState = { state, version in
            guard let old = try? JSONValue.parse(state).object, let upgraded = try? E.upgrade(old, from: version)
            else { return [] }
            return E.unreadFields(inState: upgraded, by: kind.states)
        }
        upgradeState = { (state: [UInt8], version: UInt32) throws(Unreadable) -> (any EntityValue)? in
            do {
                guard let members = try JSONValue.parse(state).object,
                    let upgraded = try E.upgrade(members, from: version)
                else { return nil }
                if let reportUnread {
                    for field in E.unreadFields(inState: upgraded, by: kind.states) { reportUnread(field) }
                }
                return TypedValue(
                    try kind.states.decode(try JSON.encode(JSONValue.object(upgraded))), of: kind, bytes: state.count)
            } catch {
                throw Unreadable(reason: "the upgrade from version \(version) fails: \(error)")
            }
        }
    }

    /// For a kind that the program does not run, or not yet: the node stores the shard's log and votes, and reads
    /// nothing of its entities.
    package init(absent name: String) {
        self.init(AbsentEntity.self, name: name, version: 0)
    }

    /// Versions begin at 1.
    package var isAbsent: Bool { version == 0 }

    /// The names of the state's members; nil if they are not known.
    package var stateMembers: [String]? { (entity as? any SteadyEntity.Type)?.stateMembers ?? form?.stateMembers }

    /// Empty if they are not known.
    package var eventNames: [String] { (entity as? any SteadyEntity.Type)?.eventNames ?? form?.eventNames ?? [] }
}

extension TypedKind {
    /// Lets `decide` see only senders that the command allows; other commands pay nothing for the check.
    ///
    /// Clients can forge neither origin: `isOwn` never crosses the wire, and `Engine.admit` refuses a shard's session.
    static func guarding(_ decide: @escaping Decide, of type: any Command<E>.Type, named name: String) -> Decide {
        guard let ofClients = type.denial(named: name, isOwn: false, isMessage: false) else { return decide }
        let ofMessages = type.denial(named: name, isOwn: false, isMessage: true)
        return { (payload: [UInt8], entity: E, context: Context) throws(Failure) in
            let isMessage = context.request?.isFromShard ?? false
            if !context.isOwn, let denial = isMessage ? ofMessages : ofClients { throw denial }
            return try decide(payload, entity, context)
        }
    }
}

/// An event that a kind's code cannot read.
public struct UnreadableEvent: Sendable {
    public var event: [UInt8]
    /// Its position among the events of its command.
    public var offset: Int
    public var reason: String
}

extension KindRuntime {
    /// The number of events in a JSON array; nil if it is not an array. Does not parse the events.
    package static func count(ofEvents events: [UInt8]) -> Int? { EventArray.count(events) }

    /// The first event of a run that the kind cannot read; nil if it can read all. Applies nothing.
    package func unreadable(in run: EventRun) -> UnreadableEvent? { findUnreadable(run) }

    /// Whether this program's code version made a stored state, as far as known.
    package func isOwn(_ stored: StoredState) -> Bool { stored.version.map { $0 == version } ?? isSteady }

    /// A state of an earlier version, converted by the author's `upgrade`, as JSON; nil if that has no result for it.
    package func upgraded(_ stored: StoredState) -> [UInt8]? {
        try? upgradeState(stored.state, stored.version ?? 1)?.encoded()
    }
}

/// Represents the entities of a kind whose code this program lacks.
private struct AbsentEntity: Entity {
    static let kind = "absent"
    static let commands: Commands<Self> = [:]
    func apply(_: Never) {}
}

/// Replays an entity's events from the first one on, to get its state at any revision.
public struct EntityReplay: Sendable {
    private let kind: String
    private var value: any ReplayedState
    public private(set) var revision: UInt64 = 0

    package init(_ runtime: KindRuntime) {
        kind = runtime.name
        value = runtime.replay()
    }

    /// Applies one event, given as JSON, that code of `version` decided.
    /// - Throws: `.quarantined` for an event that the kind cannot read.
    public mutating func apply(_ event: [UInt8], of version: UInt32) throws(Failure) {
        try apply(all: EventRun(EventArray.array(of: event), of: version))
    }

    /// Applies all events of one command, or none.
    /// - Throws: `.quarantined` for an event that the kind cannot read.
    public mutating func apply(all run: EventRun) throws(Failure) {
        do throws(Unreadable) {
            revision += UInt64(try value.apply(run))
        } catch {
            throw Failure(
                .quarantined, "what follows revision \(revision) cannot be read as events of \(kind): \(error.reason)")
        }
    }

    /// The state as JSON.
    public func state() throws(Failure) -> [UInt8] {
        do throws(Unreadable) {
            return try value.encoded()
        } catch {
            throw Failure(.unstorable, "the state of \(kind) has no JSON: \(error.reason)")
        }
    }

    /// Whether a stored state is equal: in its bytes, or, as older programs may write it differently, after decoding.
    package func isSame(as stored: [UInt8], of runtime: KindRuntime) -> Bool {
        guard let own = try? value.encoded() else { return false }
        return own == stored || own == (try? runtime.decodeState(stored).encoded())
    }
}
