import HoldfastEntities
import HoldfastJSON
import HoldfastLedger
import HoldfastOperationSupport
import HoldfastPrimitives
import HoldfastSchemas

/// The command that a file's lines become, and the columns that have its parts.
struct LoadTarget: Sendable {
    let kind: String
    let command: String
    let options: FileLoad.Options
    /// The entity's id, the key, and the command's members.
    private(set) var columns: [Column] = []
    /// False if this program does not have the command's type. Then every further column is a member.
    private(set) var knowsMembers = false
    /// Throws if a node would not accept the payload.
    private(set) var check: @Sendable ([UInt8]) throws -> Void = { _ in }
    /// Whether it is the built-in kind, and not an application's own of that name.
    private(set) var isLedger = false
    private(set) var isBuiltIn = false
    /// The folded titles with a point, which may name nested members.
    private var paths: [String] = []

    struct Column: Hashable, Sendable {
        var role: Role
        /// As in `--column`; for a member, its name in the command.
        var name: String
        /// As in the file.
        var title: String
        /// Whether the file must have it.
        var isRequired = false
        /// Whether each line must have it.
        var needsValue = false
        /// Whether an entity's lines with the same value count once.
        var isUnique = false
        /// Whether `--key-from` names it.
        var isNamedKey = false
        var decimals: Int?
        /// Set if the column's own numbers have shown it.
        var decimalMark: Character?
        /// If keys are made from it: a hash that tells it from other columns.
        var keyName: UInt64?
    }

    enum Role: Hashable, Sendable {
        case id, key
        case member(MemberType)
        /// No command has it, but it tells files and lines apart.
        case unused
        case ignored
        /// Added by `RefusedLines`.
        case note

        var isUsed: Bool { self != .unused && self != .ignored && self != .note }
        var mayHaveAmount: Bool { self == .member(.integer) || self == .member(.any) }
        var isNumber: Bool { self == .member(.integer) || self == .member(.number) }
    }

    init(kind: String, command: String, options: FileLoad.Options, kinds: [any Entity.Type]) throws(OperationFailure) {
        try options.validate()
        self.options = options
        self.kind = kind
        self.command = command
        if let type = kinds.first(where: { $0.kind == kind }) { try learn(type) }
        // A member keeps its name.
        let taken = Set(columns.map { NearestName.folded($0.name) })
        let id = taken.contains("id") ? "entity-id" : "id"
        let key = taken.contains("key") ? "request-id" : "key"
        columns.insert(Column(role: .id, name: id, title: id, isRequired: true, needsValue: true), at: 0)
        columns.append(Column(role: .key, name: key, title: key, isUnique: true))
        for option in options.columns { try rename(option) }
        for (name, places) in options.decimals { try scale(name, by: places) }
        guard !options.makesKeys || !columns.contains(where: { $0.role == .key && $0.isRequired }) else {
            throw .usage("--column \(key)=… reads the keys, and --key-from or --key-from-line makes them; use only one")
        }
        let needed = columns.filter(\.isRequired).map(\.title) + options.keyColumns
        if let title = needed.first(where: options.ignoredColumns.hasTitle) {
            throw .usage("--ignore names “\(title)”, but that column is needed")
        }
        paths = namedTitles.filter { $0.contains(".") }.map(NearestName.folded)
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
        isLedger = E.self == Ledger.self
        isBuiltIn = isLedger || E.self == Counter.self
        learn(listed.type, of: E.self)
    }

    private mutating func learn<E: Entity, C: Command<E>>(_: C.Type, of _: E.Type) {
        let direct = C.self as? any (DirectJSON & Sendable).Type
        check = { payload in
            if direct?.recognize(payload) != nil { return }
            let command = try JSON.decode(
                C.self, from: JSON.markedAsExternal(payload), isWhole: !C.ignoresUnknownMembers)
            // The built-in kinds find a limit that cannot apply only when they decide, but whatever the state.
            guard E.self == Counter.self || E.self == Ledger.self else { return }
            if let problem = (try? command.decide(E(), in: Context(id: "")))?.problem { throw problem }
        }
        let schema = Schema.of(C.self)
        guard var members = schema["properties"]?.object?.members else { return }
        // The lines of such a load are sent in any order, so they can have no limits.
        if isIncrement, E.self == Counter.self { members.removeAll { $0.key != "by" } }
        let required = schema["required"]?.array ?? []
        knowsMembers = true
        columns = members.map {
            Column(
                role: .member(MemberType(schema: $0.value)), name: $0.key, title: $0.key,
                isRequired: required.contains(.string($0.key)), needsValue: required.contains(.string($0.key)),
                isUnique: isLedger && command == "reserve" && $0.key == "hold")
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
            columns.append(
                Column(role: .member(.any), name: parts[0], title: parts[1], isRequired: true, needsValue: true))
        } else {
            let names = columns.map(\.name).joined(separator: ", ")
            throw .usage("--column names “\(parts[0])”, but \(command) only has: \(names)")
        }
    }

    private mutating func scale(_ name: String, by places: Int) throws(OperationFailure) {
        func isNamed(_ column: Column) -> Bool { NearestName.folded(column.name) == NearestName.folded(name) }
        if !knowsMembers, !columns.contains(where: isNamed) { try rename("\(name)=\(name)") }
        guard let position = columns.firstIndex(where: isNamed), columns[position].role.mayHaveAmount else {
            let names = columns.filter(\.role.mayHaveAmount).map(\.name).joined(separator: ", ")
            throw .usage("--decimals names “\(name)”, but in \(command) it can only name: \(names)")
        }
        columns[position].decimals = places
        if places > 0 { columns[position].role = .member(.integer) }
    }

    /// - Parameter marks: by the names of their columns.
    mutating func settle(_ marks: [String: Character]) {
        for position in columns.indices { columns[position].decimalMark = marks[columns[position].name] }
    }

    /// The titles that the file must have.
    var namedTitles: [String] {
        columns.filter(\.isRequired).map(\.title) + options.keyColumns + options.ignoredColumns
    }

    /// Whether an option names a member of this object. A point may also be part of one of the other `titles`.
    func namesMember(of object: String, besides titles: some Sequence<String>) -> Bool {
        paths.contains { $0.hasPrefix(NearestName.folded(object) + ".") && !titles.hasTitle($0) }
    }

    /// Whether the order of an entity's lines can change the result.
    var needsOrder: Bool { !isIncrement }

    private var isIncrement: Bool { kind == Counter.kind && command == "increment" }

    /// What the file's column with this title is for.
    func column(titled title: String, isNested: Bool = false) -> Column {
        let folded = NearestName.folded(title)
        var column = Column(role: .unused, name: title, title: title)
        if options.ignoredColumns.hasTitle(title) {
            column.role = .ignored
        } else if let known = columns.first(where: { NearestName.folded($0.title) == folded }) {
            if known.role != .key || !options.makesKeys { column = known }
            column.title = title
        } else if [RefusedLines.markTitle, RefusedLines.errorTitle].contains(title) {
            column.role = .note
        } else if !knowsMembers, !isNested, !title.isEmpty, !columns.map(\.name).hasTitle(title) {
            column.role = .member(.any)
        }
        column.isNamedKey = options.keyColumns.hasTitle(title)
        let isPartOfLine = column.role != .ignored && column.role != .note
        if options.makesKeyFromLine ? isPartOfLine : column.isNamedKey {
            column.keyName = Checksum.xxh64(Array(NearestName.folded(column.name).utf8))
        }
        return column
    }

    /// A column that holds no keys here must not be read as keys from the file of refused lines.
    func refusedTitle(for title: String) -> String {
        guard options.makesKeys || !options.ignoredColumns.isEmpty else { return title }
        let isKey = columns.filter { $0.role == .key }.map(\.title).hasTitle(title)
        return isKey && !column(titled: title).role.isUsed ? "unused_" + title : title
    }

    /// Why a file must not have this column with these options; nil if it may.
    func objection(to column: Column) -> String? {
        if isIncrement, column.role == .unused, ["min", "max", "expiresIn"].hasTitle(column.title) {
            return "increment would ignore it. Use `holdfast entity load counter add FILE`, or add --ignore "
                + "'\(column.title)'"
        }
        if options.makesKeys, column.role == .note {
            return
                "these lines stay refused under their keys; load them without --key-from, --key-from-line and --overlap"
        }
        // An amount in cents must not meet a limit in dollars.
        guard knowsMembers, column.role.mayHaveAmount, column.decimals == nil,
            let places = options.decimals.values.max()
        else { return nil }
        let scaling = column.role.isNumber ? ", or --decimals \(column.name)=\(places) to convert it too" : ""
        return "its unit is unclear; add --decimals \(column.name)=0 to send it as it is\(scaling)"
    }
}

extension Sequence<String> {
    func hasTitle(_ title: String) -> Bool {
        contains { NearestName.folded($0) == NearestName.folded(title) }
    }
}
