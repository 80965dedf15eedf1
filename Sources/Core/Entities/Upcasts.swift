public import HoldfastJSON

/// Converts events of a kind's earlier versions to the current one.
///
/// The journal is never rewritten. Whenever an old event is read (for a state, a feed or a read model, on whichever
/// node), the changes since its version are applied to it, in the order of their versions:
/// ```swift
/// static let version = 3
/// static let upcasts: Upcasts = [
///     .rename("added", to: "itemAdded", in: 2),
///     .change("itemAdded", in: 2) { $0["quantity"] = $0["quantity"] ?? 1 },
///     .split("paidAndSent", in: 3) { [("paid", $0), ("sent", [:])] },
///     .drop("viewed", in: 3),
///     .renameField("itemAdded.sku", to: "article", in: 3),
///     .dropField("itemAdded.coupon", in: 3),
/// ]
/// ```
/// They are pure functions: every replica must get the same result.
public typealias Upcasts = [Upcast]

extension [Upcast] {
    /// By version; changes of one version keep their order.
    var steps: [Upcast] { sorted { $0.version < $1.version } }

    /// Converts an event of `version` to the current version: usually to one event, to several if it was split, to none
    /// if it was dropped.
    /// - Parameter newest: converts to this version instead.
    package func upcast(_ event: [UInt8], of version: UInt32, for newest: UInt32 = .max) throws(JSONError) -> [[UInt8]]
    {
        func isDue(_ step: Upcast) -> Bool { step.version > version && step.version <= newest }
        guard contains(where: { isDue($0) && $0.mayConcern(event) }) else { return [event] }
        var events = [try JSONValue.parse(event)]
        for step in steps where isDue(step) && events.contains(where: { step.concerns($0) }) {
            var next: [JSONValue] = []
            for event in events { next += try step.read(event) }
            events = next
        }
        var result: [[UInt8]] = []
        for event in events { result.append(try event.encoded()) }
        return result
    }

    /// The names under which events may be stored that have one of these names today. A part of a split event may have
    /// any name.
    package func stored(as names: some Sequence<String>) -> Set<String> {
        var stored = Set(names)
        for step in steps.reversed() {
            switch step.body {
            case .rename(let name) where !stored.contains(name): break
            case .rename, .split: stored.insert(step.name)
            case .change, .drop, .renameField, .dropField: break
            }
        }
        return stored
    }

    /// The names under which a reader's events may appear in `version`, if it knows them by these earlier names.
    /// - Parameters:
    ///   - reader: the version of the reader's code, if it has one.
    ///   - current: the names in `version`. Without `reader`, such a name is taken to have its current meaning.
    /// - Returns: nil for any name, because a part of a split event may have any. Only a reader with a version gets
    ///   that, as only it can tell that an event is newer than its code.
    fileprivate func successors(of names: Set<String>, knownTo reader: UInt32?, in version: UInt32, current: [String])
        -> Set<String>?
    {
        var names = names
        for step in steps where step.version <= version && names.contains(step.name) {
            guard reader.map({ step.version > $0 }) ?? !current.contains(step.name) else { continue }
            switch step.body {
            case .rename(let name): names.insert(name)
            case .split: if reader != nil { return nil }
            case .change, .drop, .renameField, .dropField: break
            }
        }
        return names
    }

    /// Descriptions of the changes that none of these events uses.
    package func unused(by events: [(event: JSONValue, version: UInt32)]) -> [String] {
        let steps = steps
        // The events may lack an optional field. A misspelt path is found anyway, because its field stays unread.
        var unused = Set(steps.indices.filter { !steps[$0].namesField })
        for (event, version) in events {
            var forms = [event]
            for (index, step) in steps.enumerated() where step.version > version {
                if forms.contains(where: step.concerns) { unused.remove(index) }
                forms = forms.flatMap { (try? step.read($0)) ?? [] }
            }
        }
        return unused.sorted().map { "“\(steps[$0].name)” in version \(steps[$0].version)" }
    }

    /// What is wrong with the list, as a message for its author; nil if nothing is.
    func flaw(of kind: String, _ version: UInt32) -> String? {
        let steps = steps
        for step in steps where step.version < 2 || step.version > version {
            let flaw =
                "the kind “\(kind)” is of version \(version) and changes the event “\(step.name)” in version \(step.version)"
            guard version > 1 else { return "\(flaw): that needs `static let version = 2` or more" }
            return "\(flaw): that must be 2 to \(version)"
        }
        for (index, step) in steps.enumerated() {
            guard case .rename(var name) = step.body else { continue }
            for later in steps[(index + 1)...] where later.version == step.version && later.name == name {
                guard case .rename(let next) = later.body else { continue }
                name = next
            }
            if name == step.name {
                return "the kind “\(kind)” renames the event “\(name)” in version \(step.version) in a circle"
            }
        }
        for (index, step) in steps.enumerated() {
            guard var path = step.renamedPath else { continue }
            for later in steps[(index + 1)...] where later.version == step.version && later.name == path {
                path = later.renamedPath ?? path
            }
            if path == step.name {
                return "the kind “\(kind)” renames the field “\(path)” in version \(step.version) in a circle. "
                    + "To swap two fields, first rename one of them to a temporary name"
            }
        }
        return nil
    }
}

/// Upcasts a shard's events to the version of the kind's code that serves it.
package struct EventUpcaster: Sendable {
    private let upcasts: Upcasts
    package let version: UInt32
    private let eventNames: @Sendable () -> [String]

    /// Nil if no version has changed any event.
    package init?(_ upcasts: Upcasts, version: UInt32, eventNames: @escaping @Sendable () -> [String]) {
        guard !upcasts.isEmpty else { return nil }
        self.upcasts = upcasts
        self.version = version
        self.eventNames = eventNames
    }

    /// See `Upcasts.upcast`.
    package func read(_ event: [UInt8], of version: UInt32) throws(JSONError) -> [[UInt8]] {
        try upcasts.upcast(event, of: version, for: self.version)
    }

    /// See `Upcasts.stored`.
    package func stored(as names: Set<String>) -> Set<String> { upcasts.stored(as: names) }

    /// See `Upcasts.successors`.
    package func successors(of names: Set<String>, knownTo reader: UInt32?) -> Set<String>? {
        names.isEmpty ? names : upcasts.successors(of: names, knownTo: reader, in: version, current: eventNames())
    }
}

/// One change of an event. `in` is the first version that no longer writes the old event.
public struct Upcast: Sendable {
    /// The event's name, or the path of a renamed or dropped field.
    let name: String
    let version: UInt32
    let body: Body

    enum Body: Sendable {
        case rename(String)
        case change(@Sendable (inout JSONObject) throws -> Void)
        case split(@Sendable (JSONObject) throws -> [(String, JSONObject)])
        case drop
        case renameField(String)
        case dropField
    }

    /// The event has a new name.
    public static func rename(_ name: String, to newName: String, in version: UInt32) -> Upcast {
        Upcast(name: name, version: version, body: .rename(newName))
    }

    /// Its members change: one more, one less, another unit.
    public static func change(
        _ name: String, in version: UInt32, _ change: @escaping @Sendable (inout JSONObject) throws -> Void
    ) -> Upcast {
        Upcast(name: name, version: version, body: .change(change))
    }

    /// It becomes several events, each with its name and members. The entity's revision still counts it as one.
    public static func split(
        _ name: String, in version: UInt32, _ parts: @escaping @Sendable (JSONObject) throws -> [(String, JSONObject)]
    ) -> Upcast {
        Upcast(name: name, version: version, body: .split(parts))
    }

    /// It is ignored. The entity's revision still counts it.
    public static func drop(_ name: String, in version: UInt32) -> Upcast {
        Upcast(name: name, version: version, body: .drop)
    }

    /// Gives a field of stored events a new name.
    ///
    /// Prefer this to `change`, because it never discards a value. If either name is misspelt, or an event has values
    /// under both names, the value stays in a field that no code reads, which `check` and `checkSchema` report.
    ///
    /// - Parameters:
    ///   - path: the path of the old field, as for ``dropField(_:in:)``: `deposited.tip`.
    ///   - newName: the new name without a path: `gratuity`.
    ///   - version: the first version that no longer writes the old field.
    public static func renameField(_ path: String, to newName: String, in version: UInt32) -> Upcast {
        Upcast(name: path, version: version, body: .renameField(newName))
    }

    /// Declares that a field of stored events is no longer needed. Without this, `check` and `checkSchema` fail for a
    /// stored field that the code does not read, and nodes log a warning.
    ///
    /// - Parameters:
    ///   - path: the event's name and the keys that lead to the field, joined by dots: `deposited.tip`. A `*` stands
    ///     for all elements of an array or dictionary: `ordered.lines.*.note`.
    ///   - version: the first version that no longer writes the field.
    public static func dropField(_ path: String, in version: UInt32) -> Upcast {
        Upcast(name: path, version: version, body: .dropField)
    }

    /// The new path of a renamed field.
    fileprivate var renamedPath: String? {
        guard case .renameField(let newName) = body else { return nil }
        return (name.lastIndex(of: ".").map { String(name[...$0]) } ?? "") + newName
    }

    fileprivate var namesField: Bool {
        switch body {
        case .renameField, .dropField: true
        case .rename, .change, .split, .drop: false
        }
    }

    fileprivate func concerns(_ event: JSONValue) -> Bool {
        if namesField { return event.hasField(name) }
        return event.object.map { $0.count == 1 && $0.members[0].key == name } ?? false
    }

    /// A quick check of the first bytes, so that events without changes need not be parsed.
    fileprivate func mayConcern(_ event: [UInt8]) -> Bool {
        if namesField { return (try? JSONValue.parse(event)).map(concerns) ?? false }
        var name = name
        return name.withUTF8 { name in
            let end = 2 + name.count
            guard event.count > end, event[0] == UInt8(ascii: "{"), event[1] == UInt8(ascii: "\"") else { return true }
            for offset in 2..<end where event[offset] != name[offset - 2] {
                return event[2..<offset + 1].contains(UInt8(ascii: "\\"))
            }
            return event[end] == UInt8(ascii: "\"")
        }
    }

    fileprivate func read(_ event: JSONValue) throws(JSONError) -> [JSONValue] {
        guard concerns(event) else { return [event] }
        let data = event[name] ?? .null
        var members = data.object ?? JSONObject()
        do {
            switch body {
            case .rename(let name): return [.object([name: data])]
            case .change(let change):
                try change(&members)
                return [.object([name: .object(members)])]
            case .split(let parts): return try parts(members).map { .object([$0.0: .object($0.1)]) }
            case .drop: return []
            case .renameField(let newName): return [event.renamingField(name, to: newName)]
            case .dropField: return [event.removingField(name)]
            }
        } catch {
            throw JSONError(
                .invalidValue, "the change of the event “\(name)” in version \(version) fails: \(error)", cause: error)
        }
    }
}

extension JSONValue {
    /// The value with the fields at `path` renamed, except where that would overwrite another value.
    fileprivate func renamingField(_ path: String, to newName: String) -> JSONValue {
        func renaming(in value: JSONValue, under key: String) -> JSONValue {
            guard let step = [key + ".", "*."].first(where: path.hasPrefix) else { return value }
            return value.renamingField(String(path.dropFirst(step.count)), to: newName)
        }
        if let array { return .array(array.map { renaming(in: $0, under: "*") }) }
        guard let members = object?.members else { return self }
        var fields = JSONObject(members.map { ($0.key, renaming(in: $0.value, under: $0.key)) })
        if let value = fields[path], fields[newName]?.isNull ?? true {
            fields[path] = .none
            fields[newName] = value
        }
        return .object(fields)
    }
}

extension Entity {
    /// Decodes a stored event, upcast to the current version.
    /// - Parameter version: the version of the code that decided it.
    package static func read(_ event: [UInt8], of version: UInt32, by coder: JSONCoder<Event>) throws(JSONError)
        -> [Event]
    {
        guard version < versionNumber else { return [try coder.decode(event)] }
        var events: [Event] = []
        for event in try upcasts.upcast(event, of: version) { events.append(try coder.decode(event)) }
        return events
    }
}
