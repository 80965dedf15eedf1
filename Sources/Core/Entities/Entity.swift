public import HoldfastJSON
import HoldfastPrimitives

/// A value whose state follows from its events.
///
/// ```swift
/// struct Counter: Entity {
///     static let kind = "counter"
///     static let commands: Commands<Self> = ["increment": Increment.self]
///     static let queries: Queries<Self> = ["balance": Balance.self]
///
///     var balance: Int64 = 0
///
///     enum Event: Codable, Sendable { case incremented(by: Int64) }
///     mutating func apply(_ event: Event) { … }
/// }
/// ```
///
/// The events' JSON and the names in `kind` and `commands` stay on disk forever. If you change an event, a stored
/// property or the effect of `apply`, raise `version` and convert older events in `upcasts`;
/// `docs/guides/change-an-entity.md` has the steps. A type may be renamed freely; its names are the strings listed
/// here.
public protocol Entity: Codable, Sendable {
    /// What can happen to the entity: an enum with synthesized coding, `{"incremented":{"by":10}}`.
    associatedtype Event: Codable & Sendable
    /// The type of `version`, which Swift infers. Any integer type will do.
    associatedtype VersionType = UInt32

    /// The stable name of the kind: 1 to 64 of `a–z A–Z 0–9 - _`, beginning with a letter.
    static var kind: String { get }
    /// The version of the kind's code, 1 by default. It is stored with every entry and state that the code makes. A
    /// state of another version is not used, but rebuilt from its events.
    static var version: VersionType { get }
    /// `version` as it is stored. Do not declare it. If the compiler asks for it, `version` is not an integer.
    static var versionNumber: UInt32 { get }
    /// Converts events of earlier versions.
    static var upcasts: Upcasts { get }
    /// Every command of the kind by its stable name. It has no default, so that Swift cannot ignore a list of another
    /// type.
    static var commands: Commands<Self> { get }
    /// Every query of the kind by its stable name.
    static var queries: Queries<Self> { get }
    /// The names of the timers that take effect before any later command or linearizable query of their entity, as the
    /// end of a rate limit's window must. Other timers can be late: after a failover, or behind many others.
    static var timersBeforeCommands: [String] { get }
    /// Whether the kind must have tags, which atomic requests need; false by default. Every new kind has them, so this
    /// only makes a node fail early in an older cluster, where a kind can get tags only through a restore.
    static var hasTags: Bool { get }
    /// The names of the properties that the state's coding leaves out on purpose, at any depth, such as a cache. They
    /// return to their defaults whenever the state is read from disk, so nodes refuse code that omits any other.
    static var unstoredProperties: [String] { get }

    /// The entity before its first event.
    init()

    /// Changes the state by `event`. It runs live and in replay on every replica, so it must depend on nothing but its
    /// arguments, and must not fail: refuse in the command's `decide` instead.
    mutating func apply(_ event: Event)

    /// Converts a state of an earlier version; nil, the default, rebuilds it from its events. Only kinds whose events
    /// are trimmed need this. The result must equal what a rebuild would give.
    static func upgrade(_ state: JSONObject, from version: UInt32) throws -> JSONObject?
}

extension Entity where VersionType == UInt32 {
    /// 1.
    public static var version: UInt32 { 1 }
}

extension Entity where VersionType: BinaryInteger {
    /// `version`, or 0 if it is out of range.
    public static var versionNumber: UInt32 { UInt32(exactly: version) ?? 0 }
}

/// Tells the default of `upgrade` from an author's.
private struct NoUpgrade: Error {}

extension Entity {
    /// None.
    public static var upcasts: Upcasts { [] }
    /// Nil.
    public static func upgrade(_ state: JSONObject, from version: UInt32) throws -> JSONObject? {
        if version == 0 { throw NoUpgrade() }
        return nil
    }
    /// None.
    public static var queries: Queries<Self> { [:] }
    /// None.
    public static var timersBeforeCommands: [String] { [] }
    /// False.
    public static var hasTags: Bool { false }
    /// None.
    public static var unstoredProperties: [String] { [] }

    /// Whether the author has written `upgrade`. This calls it with a version that does not exist, so it may trap.
    package static var declaresUpgrade: Bool {
        do { _ = try upgrade([:], from: 0) } catch is NoUpgrade { return false } catch {}
        return true
    }
}

/// A request to change an entity.
///
/// `Target`, `Reply` and `Refusal` follow from `decide`; nothing else is to be declared.
public protocol Command<Target>: Codable, Sendable {
    /// The entity that it is for.
    associatedtype Target: Entity
    /// What the caller gets.
    associatedtype Reply: Codable & Sendable
    /// Sent to the caller as JSON; its `description` becomes the message that people see.
    associatedtype Refusal: Error & Codable = Never

    /// Whether unknown JSON members are ignored. By default the command is refused as `unknownMember` and nothing
    /// happens: during a rollout, older nodes would otherwise do only a part of what newer callers ask.
    ///
    /// To keep them, decode the command as a `JSONObject`.
    static var ignoresUnknownMembers: Bool { get }

    /// Decides what the command does to `entity`: events and a reply, or a refusal.
    ///
    /// It gets the newest state, and cannot change it or suspend. Do no I/O here, and read no clocks or random numbers:
    /// use the command, or the context of the other `decide`.
    func decide(_ entity: Target) throws(Refusal) -> Decision<Target.Event, Reply>

    /// The same with the time, the caller and the entity's id. Implement one of the two.
    func decide(_ entity: Target, in context: Context) throws(Refusal) -> Decision<Target.Event, Reply>

    /// Whether the command's idempotency key stays unused after this refusal. By default, a refusal is stored under it.
    ///
    /// Return true only if the command would be refused at any later time, too: a delayed copy may still arrive.
    func leavesKeyUnused(after refusal: Refusal) -> Bool
}

extension Command {
    /// False.
    public func leavesKeyUnused(after refusal: Refusal) -> Bool { false }

    /// False.
    public static var ignoresUnknownMembers: Bool { false }

    /// Decides without the context.
    @inlinable public func decide(_ entity: Target, in context: Context) throws(Refusal) -> Decision<
        Target.Event, Reply
    > {
        if let command = context.defaultedCommand { Self.requireDecide(defaultedFor: command) }
        return try decide(entity)
    }

    /// Decides in an empty context, for tests.
    public func decide(_ entity: Target) throws(Refusal) -> Decision<Target.Event, Reply> {
        var context = Context(id: "")
        context.defaultedCommand = ObjectIdentifier(Self.self)
        return try decide(entity, in: context)
    }

    /// Swift cannot require one of two methods. If a command has neither, the defaults would call each other until the
    /// stack overflows. The type is compared because a command may pass its context on to another one.
    @usableFromInline static func requireDecide(defaultedFor command: ObjectIdentifier) {
        guard command == ObjectIdentifier(Self.self) else { return }
        fatalError(
            "the command \(Self.self) of \(Target.self) implements neither `decide(_:)` nor `decide(_:in:)`: "
                + "check the name, labels and types of its `decide` method")
    }
}

/// A command that only entities can send: any other by `tell`, or the entity itself.
///
/// Clients get `unknownCommand`, and neither the OpenAPI document nor the typed clients list it. `Context.caller` names
/// the sender's kind.
public protocol InternalCommand<Target>: Command {}

/// A command that only the entity itself can send: by a timer, or as the follow-up of a message or effect.
public protocol OwnCommand<Target>: InternalCommand {}

extension Command {
    /// Why the sender may not send this command; nil if it may. A sender that is neither the entity nor another one is
    /// a client.
    package static func denial(named name: String, isOwn: Bool, isMessage: Bool) -> Failure? {
        let needsOwn = self is any OwnCommand.Type
        guard !isOwn, needsOwn || (!isMessage && self is any InternalCommand.Type) else { return nil }
        let senders = needsOwn ? "the entity itself, by a timer or as a follow-up" : "entities"
        return Failure(.unknownCommand, "\(Target.kind) takes \"\(name)\" only from \(senders); nothing happened")
    }
}

/// A question to an entity, which changes nothing.
public protocol Query<Target>: Codable, Sendable {
    /// The entity that it is for.
    associatedtype Target: Entity
    /// What the caller gets.
    associatedtype Reply: Codable & Sendable

    /// Answers from the state alone, as `decide` decides.
    func answer(_ entity: Target) -> Reply
}

/// An entity whose states always have JSON that can be read back, for example because it has only whole numbers and
/// booleans. Its next state is not test-encoded before a command is acknowledged.
///
/// `@Entity` adds it where this is true. If an entity adopts it wrongly, it can reach a state that cannot be stored.
public protocol AlwaysStorable {}

/// A kind whose states and events have had the same form since release 0.1, which recorded neither versions nor forms.
package protocol SteadyEntity: Entity {
    /// The members of its state's JSON.
    static var stateMembers: [String] { get }
    /// The types of its events.
    static var eventNames: [String] { get }
}

extension Entity {
    /// What is wrong with the kind's names and versions, in words for its author; nil if nothing is.
    ///
    /// A command and a query are distinguished by their names alone, in URLs and on command lines.
    package static var flawOfKind: String? {
        guard StableName.isValid(kind) else { return "\(Self.self) is named “\(kind)”: \(StableName.rule)" }
        if StableName.isReserved(kind) {
            return
                "\(Self.self) is named “\(kind)”: names that begin with holdfast- are the cluster's own; give the kind another one"
        }
        guard versionNumber >= 1 else { return "the kind “\(kind)” has version \(version): versions begin at 1" }
        if let flaw = upcasts.flaw(of: kind, versionNumber) { return flaw }
        let names = Set(commands.listed.map(\.name))
        for (name, _) in queries.listed {
            if names.contains(name) {
                return "the kind “\(kind)” has a command and a query that are both named “\(name)”: rename one of them"
            }
            if name == "events" {
                return
                    "the kind “\(kind)” has a query named “\(name)”, which is how an entity's events are asked for: give it another name"
            }
        }
        return nil
    }

    /// Why the command of a message, timer or follow-up would not reach its `decide`; nil if it would.
    /// - Parameter isOwn: whether the entity sends it to itself.
    package static func problem(reading payload: [UInt8], named name: String, isOwn: Bool) -> String? {
        func read<C: Command<Self>>(_: C.Type) -> String? {
            if let denial = C.denial(named: name, isOwn: isOwn, isMessage: true) { return denial.message }
            do throws(JSONError) {
                _ = try JSONCoder<C>().decode(payload, isWhole: !C.ignoresUnknownMembers)
                return nil
            } catch {
                return "\(error)"
            }
        }
        guard let listed = commands.listed.first(where: { $0.name == name }) else {
            return "the kind has no such command"
        }
        return read(listed.type)
    }

    /// The other names under which `commands` lists the type that has this name.
    package static func otherNames(ofCommand name: String) -> [String] {
        let listed = commands.listed
        guard let type = listed.first(where: { $0.name == name })?.type else { return [] }
        return listed.filter { $0.type == type && $0.name != name }.map(\.name)
    }

    /// How two initial states differ, as a message for the kind's author; nil if they are equal.
    package static var flawOfInitialState: String? {
        let coder = JSONCoder<Self>()
        guard let first = try? coder.encode(Self()), let second = try? coder.encode(Self()), first != second else {
            return nil
        }
        return
            "`\(Self.self)()` returned \(String(decoding: first, as: UTF8.self)) and then "
            + "\(String(decoding: second, as: UTF8.self)), so replicas would start from different states. Give each "
            + "property a constant default, and put random values and times into an event"
    }
}

/// The syntax of the names of kinds, commands and queries, which appear in journals, on the wire and in URLs.
public enum StableName {
    /// The rule in words.
    public static let rule = "a name is 1 to 64 of a–z, A–Z, 0–9, - and _, and begins with a letter"

    /// Whether a kind's name is one of the cluster's own: `holdfast-consumer`.
    package static func isReserved(_ kind: String) -> Bool { kind.hasPrefix("holdfast-") }

    /// A command that only asks for the answer that is stored under its key. No kind can have this name.
    package static var keyLookup: String { "?key" }
    /// A shard's command to itself that replaces a message by a copy with a new number. No kind can have this name.
    package static var resend: String { "?resend" }

    /// Whether a name follows the rule.
    public static func isValid(_ name: String) -> Bool {
        guard Limits.nameBytes.contains(name.utf8.count) else { return false }
        for (offset, byte) in name.utf8.enumerated() {
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"): break
            case UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "_"):
                guard offset > 0 else { return false }
            default: return false
            }
        }
        return true
    }
}
