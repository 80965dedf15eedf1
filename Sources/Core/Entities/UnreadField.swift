package import HoldfastJSON

/// A field of stored data that the current code neither reads nor removes, so that its value is lost.
///
/// Decoding succeeds despite such a field. Renaming an optional field without an upcast would therefore change states
/// without an error.
package struct UnreadField: Hashable, Sendable {
    package enum Source: String, Sendable { case event, state }

    package let source: Source
    /// The path after `upcasts` or `upgrade`, in the notation of `Upcast.dropField`.
    package let path: String

    /// How many different fields of a kind are reported. A custom decoder may use data as keys.
    package static let reportedMax = 100

    /// What the author of the kind's `version` should do about it.
    package func advice(for version: UInt32) -> String {
        switch source {
        case .event:
            "If it was renamed, add `.renameField(\"\(path)\", to: \"NEW\", in: \(version))` to "
                + "`upcasts`. If it is no longer needed, add `.dropField(\"\(path)\", in: \(version))`"
        case .state: "Move its value to the new field in `upgrade`, or remove it there if it is no longer needed"
        }
    }
}

extension Entity {
    /// The unread fields of one stored event.
    /// - Parameter parts: what the upcasts have made of the event.
    package static func unreadFields(inEvent parts: [[UInt8]], by coder: JSONCoder<Event>) throws(JSONError)
        -> [UnreadField]
    {
        var unread: [[String]] = []
        for part in parts { unread.append(try coder.unreadFields(in: part)) }
        // A split may hand all fields to each of its parts. Then it is enough that one part reads a field.
        func isReadByAnotherPart(_ path: String) -> Bool {
            parts.count > 1
                && zip(parts, unread).contains { part, unreadInPart in
                    guard let event = try? JSONValue.parse(part), let name = event.object?.keys.first else {
                        return false
                    }
                    let pathInPart = name + String(path.drop { $0 != "." })
                    let isUnread = unreadInPart.contains { $0 == pathInPart || pathInPart.hasPrefix($0 + ".") }
                    return !isUnread && event.hasField(pathInPart)
                }
        }
        let paths = Set(unread.joined()).filter { !isReadByAnotherPart($0) }
        return paths.sorted().map { UnreadField(source: .event, path: $0) }
    }

    /// The unread fields of a state that `upgrade` has returned. There are none if it cannot be decoded at all.
    package static func unreadFields(inState upgraded: JSONObject, by coder: JSONCoder<Self>) -> [UnreadField] {
        let paths = try? coder.unreadFields(in: JSONValue.object(upgraded).serialized())
        return (paths ?? []).map { UnreadField(source: .state, path: $0) }
    }
}
