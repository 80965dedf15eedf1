// Import it beside `Holdfast` or `HoldfastClient` to have an entity's names, lists and coding generated.
@_exported public import HoldfastClient

/// Makes a struct a kind of entity, with its methods as commands and queries.
///
/// ```swift
/// @Entity("account") struct Account {
///     var balance: Int64 = 0
///     enum Event { case deposited(cents: Int64) }
///     mutating func apply(_ event: Event) { … }
///     @Command func deposit(cents: Int64) throws(Denial) -> Decision<Event, Int64> { … }
/// }
/// let balance = try await accounts["alice"].deposit(cents: 500)
/// ```
///
/// For the command `deposit` it generates the type `Account.Deposit`: use it with
/// `send(Account.Deposit(cents: 5), requestID: …)` to get the whole receipt, and with `tell`. State, events and
/// messages get faster JSON code (`DirectJSON`) with the same bytes as by `Codable`, except for a state with property
/// wrappers or its own coding. Members that the struct declares itself, such as `commands`, are not generated.
///
/// It is an error if a decision or `apply` reads the machine's clock or a random number, as replicas would differ.
/// - Parameters:
///   - kind: the stable name, as in `Entity.kind`.
///   - version: of the code, as in `Entity.version`.
@attached(member, names: arbitrary)
@attached(memberAttribute)
@attached(
    extension, conformances: Entity, CallableEntity, DirectJSON, AlwaysStorable,
    names: named(init(json:)), named(write(to:)), named(recognize(_:)), named(init(wholeNumber:)))
public macro Entity(_ kind: String, version: UInt32 = 1) =
    #externalMacro(module: "HoldfastMacroPlugin", type: "EntityMacro")

/// Makes a command of a method: `func deposit(cents: Int64) throws(Denial) -> Decision<Event, Int64>`.
///
/// The command's members are the parameters, by their labels. Callers may omit one with a default, for example callers
/// of an earlier version. A parameter of type `Context` is the decision's context, and not a member.
/// - Parameter names: the stable name if it is not the method's, and further names that are accepted.
@attached(peer)
public macro Command(_ names: String...) = #externalMacro(module: "HoldfastMacroPlugin", type: "MessageMacro")

/// As `@Command`, for a command that only entities can send; see the protocol `InternalCommand`.
@attached(peer)
public macro InternalCommand(_ names: String...) = #externalMacro(module: "HoldfastMacroPlugin", type: "MessageMacro")

/// As `@Command`, for a command that only the entity itself can send; see the protocol `OwnCommand`.
@attached(peer)
public macro OwnCommand(_ names: String...) = #externalMacro(module: "HoldfastMacroPlugin", type: "MessageMacro")

/// Makes a query of a method or property, which must depend on the state alone.
/// - Parameter names: the stable name if it is not the method's, and further names that are accepted.
@attached(peer)
public macro Query(_ names: String...) = #externalMacro(module: "HoldfastMacroPlugin", type: "MessageMacro")

/// Generates faster coding for a struct or an enumeration that is often stored or sent, with the same JSON as by
/// `Codable`. `@Entity` adds it to the entity's `Event`.
@attached(
    extension, conformances: DirectJSON,
    names: named(init(json:)), named(write(to:)), named(recognize(_:)), named(init(wholeNumber:)))
public macro DirectJSON() = #externalMacro(module: "HoldfastMacroPlugin", type: "DirectJSONMacro")
