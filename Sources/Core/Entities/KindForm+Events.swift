/// Follows the events of a recorded form through the upcasts, by their paths alone. No code of the application runs, so
/// a closure is trusted to convert its event, and so is a type whose decoder hides its fields.
extension KindForm {
    /// What this form would lose or misread of the events that `old` can store; nil if it reads them all.
    package func unreadEvents(of old: KindForm, through upcasts: Upcasts = []) -> String? {
        let steps = upcasts.steps.filter { $0.version > old.version }
        for event in old.events {
            guard let converted = steps.reduce(event, { $0?.converted(by: $1) }) else { continue }
            for path in converted.fields.keys.sorted() {
                if let loss = loss(at: path, of: converted, in: old) { return loss }
            }
        }
        return nil
    }

    /// The first case below `root` that has another number than in `old`.
    func movedCase(below root: String, from old: KindForm) -> String? {
        let cases = (old.meanings?.cases ?? [:]).filter { $0.key.hasPrefix(root) }
        return cases.sorted { $0.key < $1.key }.lazy.compactMap { move(ofCase: $0.value, from: $0.key) }.first
    }

    /// Each case of the events, or their whole type if it is not an enum.
    private var events: [StoredEvent] {
        let roots = eventNames.isEmpty ? ["event"] : eventNames.map { "event.\($0)" }
        return roots.map { root in
            var fields: [String: StoredEvent.Field] = [:]
            for (path, type) in members where path == root || path.hasPrefix(root + ".") {
                fields[path] = StoredEvent.Field(type: type, caseName: meanings?.cases[path])
            }
            return StoredEvent(root: root, fields: fields)
        }
    }

    private func loss(at path: String, of event: StoredEvent, in old: KindForm) -> String? {
        guard let stored = event.fields[path], describes(path) else { return nil }
        guard let type = members[path] else {
            let isRawValue = stored.type == Self.enumCase && ["string", "integer"].contains(baseType(at: path.parent))
            return isRawValue ? nil : "\(path) is missing"
        }
        guard Self.holds(type, all: stored.type) else { return "\(path) changed from \(stored.type) to \(type)" }
        if let move = stored.caseName.flatMap({ move(ofCase: $0, from: path) }) { return move }
        guard !event.isTrusted, ["object", Self.enumCase].contains(Self.base(of: stored.type)) else { return nil }
        let required = names(after: path + ".").filter { $0 != "*" }.map { "\(path).\($0)" }.first {
            event.fields[$0] == nil && members[$0]?.hasPrefix(Self.optional) == false && old.isListed($0)
        }
        return required.map { "\($0) is new and not optional" }
    }

    private func move(ofCase name: String, from path: String) -> String? {
        let own = meanings?.cases.first { $0.value == name && $0.key.parent == path.parent }
        guard let own, own.key != path else { return nil }
        let numbers = [path, own.key].map { $0.dropFirst(path.parent.count + 1) }
        return "the case “\(name)” of \(path.parent) is stored as \(numbers[0]), and is now \(numbers[1])"
    }

    /// Whether the form would have the path if its types did. It has none below a dictionary or an unknown type.
    private func describes(_ path: String) -> Bool {
        var path = path
        while members[path] == nil, !path.parent.isEmpty {
            guard isListed(path), members[path.parent + ".*"] == nil, baseType(at: path.parent) != "unknown" else {
                return false
            }
            path = path.parent
        }
        return true
    }

    /// False if the form was cut off before this path.
    private func isListed(_ path: String) -> Bool {
        members.count < Self.membersMax || members.keys.contains { $0 >= path }
    }

    private func baseType(at path: String) -> String { Self.base(of: members[path] ?? "") }

    private static func base(of type: String) -> String { String(type.split(separator: " ").last ?? "") }

    /// Whether every value of the stored type is one of the new type.
    private static func holds(_ type: String, all stored: String) -> Bool {
        let (new, old) = (base(of: type), base(of: stored))
        if new == "unknown" { return true }
        if stored.hasPrefix(optional), !type.hasPrefix(optional) { return false }
        let narrower = [
            "integer": ["enum"], "number": ["integer"], "decimal": ["integer", "number"],
            "string": ["enum", "date-time", "byte", "decimal", "uri"],
        ]
        return new == old || old == "unknown" || narrower[new, default: []].contains(old)
    }
}

/// One event of a recorded form, after some upcasts.
private struct StoredEvent {
    struct Field {
        var type: String
        var caseName: String?
    }

    var root: String
    var fields: [String: Field]
    /// Whether a closure has made its fields, which are then unknown.
    var isTrusted = false

    /// Nil if nothing is left to compare.
    func converted(by step: Upcast) -> StoredEvent? {
        let subject = "event.\(step.name)"
        switch step.body {
        case .renameField(let name): return moving(subject, to: name)
        case .dropField: return moving(subject, to: nil)
        case _ where subject != root: return self
        case .rename(let name):
            var renamed = moving(subject, to: name)
            renamed.root = "event.\(name)"
            return renamed
        case .change: return StoredEvent(root: root, fields: fields.filter { $0.key == root }, isTrusted: true)
        case .split, .drop: return nil
        }
    }

    /// Renames or removes the fields that match a path, in which `*` stands for any key.
    private func moving(_ pattern: String, to name: String?) -> StoredEvent {
        let wanted = pattern.split(separator: ".")
        var moved = self
        moved.fields = [:]
        for (path, field) in fields.sorted(by: { $0.key < $1.key }) {
            var keys = path.split(separator: ".", omittingEmptySubsequences: false)
            if keys.starts(with: wanted, by: { $1 == "*" || $0 == $1 }) {
                guard let name else { continue }
                keys[wanted.count - 1] = name[...]
            }
            moved.fields[keys.joined(separator: ".")] = field
        }
        return moved
    }
}

extension String {
    /// A path without its last key.
    fileprivate var parent: String { lastIndex(of: ".").map { String(self[..<$0]) } ?? "" }
}
