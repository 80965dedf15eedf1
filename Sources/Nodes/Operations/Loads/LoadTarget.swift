import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastSchemas

/// The command that a file's lines become, and the columns that have its parts.
struct LoadTarget: Sendable {
    let kind: String
    let command: String
    /// The entity's id, the key, and the command's members.
    private(set) var columns: [Column] = []
    /// False if this program does not have the command's type. Then every further column is a member.
    private(set) var knowsMembers = false
    /// Throws if a node would not accept the payload.
    private(set) var check: @Sendable ([UInt8]) throws -> Void = { _ in }

    struct Column: Hashable, Sendable {
        var role: Role
        /// As in `--column`; for a member, its name in the command.
        var name: String
        /// As in the file.
        var title: String
        var isRequired = false
    }

    enum Role: Hashable, Sendable {
        case id, key
        case member(MemberType)
        case unused
        /// Added by `RefusedLines`.
        case note

        var isNumber: Bool { self == .member(.integer) || self == .member(.number) }
    }

    /// - Parameter titles: the values of `--column`.
    init(kind: String, command: String, titles: [String], kinds: [any Entity.Type]) throws(OperationFailure) {
        self.kind = kind
        self.command = command
        if let type = kinds.first(where: { $0.kind == kind }) { try learn(type) }
        // A member keeps its name.
        let taken = Set(columns.map { NearestName.folded($0.name) })
        let id = taken.contains("id") ? "entity-id" : "id"
        let key = taken.contains("key") ? "request-id" : "key"
        columns.insert(Column(role: .id, name: id, title: id, isRequired: true), at: 0)
        columns.append(Column(role: .key, name: key, title: key))
        for title in titles { try rename(title) }
        let shared = Dictionary(grouping: columns) { NearestName.folded($0.title) }.values.first { $0.count > 1 }
        if let shared {
            throw .usage(
                "\(shared[0].name) and \(shared[1].name) would both be read from the column “\(shared[0].title)”; "
                    + "name another one for either with --column")
        }
    }

    private mutating func learn<E: Entity>(_: E.Type) throws(OperationFailure) {
        guard let listed = E.commands.offered.first(where: { $0.name == command }) else {
            let names = E.commands.offered.map(\.name).joined(separator: ", ")
            throw OperationFailure(Failure(.unknownCommand, "\(kind) has no command “\(command)”; it has: \(names)"))
        }
        learn(listed.type, of: E.self)
    }

    private mutating func learn<E: Entity, C: Command<E>>(_: C.Type, of _: E.Type) {
        let direct = C.self as? any (DirectJSON & Sendable).Type
        check = { payload in
            if direct?.recognize(payload) != nil { return }
            _ = try JSON.decode(C.self, from: payload, isWhole: !C.ignoresUnknownMembers)
        }
        let schema = Schema.of(C.self)
        guard let members = schema["properties"]?.object?.members else { return }
        let required = schema["required"]?.array ?? []
        knowsMembers = true
        columns = members.map {
            Column(
                role: .member(MemberType(schema: $0.value)), name: $0.key, title: $0.key,
                isRequired: required.contains(.string($0.key)))
        }
    }

    private mutating func rename(_ option: String) throws(OperationFailure) {
        let parts = option.split(separator: "=", maxSplits: 1).map(String.init)
        guard parts.count == 2 else {
            throw .usage("--column is “\(option)”; write NAME=HEADER, as in --column id=customer")
        }
        if let position = columns.firstIndex(where: { NearestName.folded($0.name) == NearestName.folded(parts[0]) }) {
            // A typing error in the header must not drop the keys or a limit.
            columns[position].title = parts[1]
            columns[position].isRequired = true
        } else if !knowsMembers {
            columns.append(Column(role: .member(.any), name: parts[0], title: parts[1], isRequired: true))
        } else {
            let names = columns.map(\.name).joined(separator: ", ")
            throw .usage("--column names “\(parts[0])”, but \(command) only has: \(names)")
        }
    }

    /// Whether the order of an entity's lines can change the result.
    var needsOrder: Bool { !isIncrement }

    private var isIncrement: Bool { kind == Counter.kind && command == "increment" }

    /// What the file's column with this title is for.
    func column(titled title: String) -> Column {
        let folded = NearestName.folded(title)
        if var column = columns.first(where: { NearestName.folded($0.title) == folded }) {
            column.title = title
            return column
        }
        if [RefusedLines.markTitle, RefusedLines.errorTitle].contains(title) {
            return Column(role: .note, name: title, title: title)
        }
        let isUnused = knowsMembers || title.isEmpty || columns.contains { NearestName.folded($0.name) == folded }
        return Column(role: isUnused ? .unused : .member(.any), name: title, title: title)
    }

    /// Why a file must not have this column; nil if it may.
    func objection(to column: Column) -> String? {
        guard isIncrement, column.role == .unused,
            ["min", "max", "expiresin"].contains(NearestName.folded(column.title))
        else { return nil }
        return "increment would ignore it. Use `holdfast entity load counter add FILE`, or rename the column"
    }
}
