import HoldfastPrimitives

/// What a program stores of a kind: the members of its state and events, with their types.
///
/// Programs with the same version and different forms count as two versions, as they make different states.
package struct KindForm: Codable, Hashable, Sendable {
    package let version: UInt32
    /// A hash of version and members. Its highest bit is set, so that it can stand in for a version number.
    package let id: UInt32
    /// By path: `"state.tickets.*.note": "optional string"`, `"event.sold": "case"`.
    let members: [String: String]
    /// Nil for a built-in kind, and if the form was recorded before its cluster had format 10.
    package var meanings: Meanings?

    /// What stored values mean, beyond their types. It does not count for `id`, so recording it rebuilds no state.
    package struct Meanings: Codable, Hashable, Sendable {
        /// The names of the cases that are stored as numbers, by path: `"event.put.item.1": "shield"`.
        package var cases: [String: String] = [:]
        /// The JSON of the constant initial values, by path: `"state.gold": "100"`.
        package var initial: [String: String] = [:]
        /// A string for each upcast: `drop of “viewed” in version 2`.
        package var upcasts: [String] = []
        /// The properties that the state's coding leaves out without saying so.
        package var omitted: [String] = []

        package init() {}

        /// A value for `initial`. A long one is replaced by `#` and its hash.
        package static func initial(json: [UInt8]) -> String {
            json.count <= 64 ? String(decoding: json, as: UTF8.self) : "#\(Checksum.xxh64(json, seed: 0))"
        }
    }

    /// The type of an enum's case, and the prefix of a type that may be missing.
    package static let (enumCase, optional) = ("case", "optional ")
    /// A form must fit into a log entry. Further members count for the id alone.
    package static let membersMax = 1_024

    /// - Parameter additions: as ``ExtendedEntity/addedPaths``.
    package init(version: UInt32, members: [String: String], additions: [String] = []) {
        let sorted = members.sorted { $0.key < $1.key }
        let hashed = sorted.filter { member in !additions.contains { "\(member.key).".hasPrefix("\($0).") } }
        let text = hashed.map { "\($0.key):\($0.value)\n" }.joined()
        self.version = version
        id = UInt32(truncatingIfNeeded: Checksum.xxh64(Array(text.utf8), seed: UInt64(version))) | 1 << 31
        self.members = Dictionary(sorted.prefix(Self.membersMax).map { ($0.key, $0.value) }) { $1 }
    }

    /// The names of the state's own members, sorted; nil if it may have others.
    package var stateMembers: [String]? {
        guard members["state"] == "object", members["state.*"] == nil, members.count < Self.membersMax else {
            return nil
        }
        return names(after: "state.")
    }

    /// Sorted; empty if they are unknown.
    package var eventNames: [String] { members["event"] == "enum" ? names(after: "event.") : [] }

    /// Whether any change of the events' fields changes the form. A custom decoder can hide its fields.
    package var describesEvents: Bool {
        !members.contains { $0.key.hasPrefix("event") && $0.value.hasSuffix("unknown") }
    }

    /// Whether the form describes the object that would contain the field at `path`, and that object has no such field.
    package func lacks(_ path: String) -> Bool {
        guard members[path] == nil, members.count < Self.membersMax, let dot = path.lastIndex(of: ".") else {
            return false
        }
        let parent = String(path[..<dot])
        return members[parent + ".*"] == nil
            && ["object", Self.optional + "object", Self.enumCase].contains(members[parent])
    }

    func names(after prefix: String) -> [String] {
        let paths = members.keys.filter { $0.hasPrefix(prefix) }.map { String($0.dropFirst(prefix.count)) }
        return paths.filter { !$0.contains(".") }.sorted()
    }

    /// The first changes from `old` to this form, in words.
    package func difference(from old: KindForm) -> String {
        let changes = changedPaths(from: old).map { path in
            guard let before = old.members[path] else { return "\(path) is new" }
            return members[path].map { "\(path) changed from \(before) to \($0)" } ?? "\(path) is missing"
        }
        guard !changes.isEmpty else { return "one of its many members differs" }
        return changes.prefix(3).joined(separator: ", ") + (changes.count > 3 ? ", and \(changes.count - 3) more" : "")
    }

    /// Whether both have the same version and the same members of the state, as far as a form lists them all.
    package func hasState(of other: KindForm) -> Bool {
        version == other.version && max(members.count, other.members.count) < Self.membersMax
            && changedPaths(from: other).allSatisfy { $0.hasPrefix("event") }
    }

    /// Without the paths below a changed one.
    func changedPaths(from old: KindForm) -> [String] {
        let changed = Set(members.keys).union(old.members.keys).filter { members[$0] != old.members[$0] }
        return changed.filter { path in
            !path.indices.contains { path[$0] == "." && changed.contains(String(path[..<$0])) }
        }.sorted()
    }
}

/// A built-in kind that has gained events or optional fields since it was released.
///
/// No older history produces them, and only a finalized cluster writes them, so every stored state stays valid. They are
/// left out of the form's ID, as an upgraded node would otherwise refuse to serve shards whose events are trimmed.
package protocol ExtendedEntity: Entity {
    /// Their paths in the form, such as `state.window`.
    static var addedPaths: [String] { get }
}
