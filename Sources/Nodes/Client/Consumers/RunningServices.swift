internal import HoldfastEntities
internal import Synchronization

/// The consumer services that run in this process. Two with one name and different `types` would lose events, because
/// the one that reads acknowledges what it does not want. Of two with different kinds, one would never read.
enum RunningServices {
    private struct Entry {
        /// The node or client. A process may use the same name in several clusters.
        var cluster: any ClusterAccess
        var name: String
        var kind: String
        var types: [String]

        var description: String { "\(describe(types)) of “\(kind)”" }
    }

    private static let entries = Mutex<[UInt64: Entry]>([:])
    private static let lastKey = Atomic<UInt64>(0)

    /// - Parameter types: sorted.
    /// - Returns: the key for `remove`.
    static func add(_ name: String, kind: String, types: [String], on cluster: any ClusterAccess) throws(Failure)
        -> UInt64
    {
        let key = lastKey.add(1, ordering: .relaxed).newValue
        let entry = Entry(cluster: cluster, name: name, kind: kind, types: types)
        let rival = entries.withLock { entries in
            let rival = entries.values.first {
                $0.name == name && ($0.kind != kind || $0.types != types)
                    && $0.cluster as AnyObject === cluster as AnyObject
            }
            if rival == nil { entries[key] = entry }
            return rival
        }
        guard let rival else { return key }
        throw Failure(
            .malformed,
            "two services read as “\(name)”, one for \(rival.description) and one for \(entry.description), so one would "
                + "lose its events. Give them different names"
                + (rival.kind == kind ? ", or handle all these types in one service" : ""))
    }

    static func remove(_ key: UInt64) { entries.withLock { $0[key] = nil } }

    static func describe(_ types: [String]) -> String { types.isEmpty ? "all events" : types.joined(separator: ", ") }
}
