internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastRaft

/// Gives a restored or imported node its configured name at its first start.
///
/// A restore does not know the node's configuration, and calls it `node-1`, which may be another server's name. No event
/// renames a member, so the entry that founds the cluster is replaced. That is safe only while the directory has never
/// had a leader, because until then no other node or archive can have a copy of its log.
enum RestoredName {
    /// Changes `recovery`, if it is that of such a node.
    /// - Parameter name: empty to keep the present one.
    /// - Returns: the same change for the journal, which must be durable before the node starts; nil if there is none.
    static func change(to name: String, in recovery: inout Recovery) throws -> WriteBatch? {
        guard !name.isEmpty, name != recovery.identity.name, let cluster = recovery.identity.cluster,
            let node = recovery.identity.node,
            let position = recovery.groups.firstIndex(where: { $0.descriptor.group == .directory })
        else { return nil }
        let directory = recovery.groups[position]
        guard directory.isUnstartedRestore(on: node), let founding = directory.log.entries.first else { return nil }
        let payload = try renaming(founding, to: name)
        var entries: [Entry] = []
        for entry in directory.log.entries {
            entries.append(
                Entry(
                    following: entries.last?.checksum ?? directory.log.base.checksum, term: entry.term,
                    index: entry.index, type: entry.type, payload: entries.isEmpty ? payload : entry.payload))
        }
        recovery.identity.name = name
        recovery.groups[position].log.entries = entries
        // The journal never overwrites committed entries, so a new replica takes the old one's place.
        var batch = WriteBatch()
        batch.adoptCluster(cluster, node: node, name: name)
        batch.retireGroup(.directory)
        batch.createGroup(directory.descriptor)
        batch.append(.directory, entries)
        batch.commit(.directory, directory.log.commit)
        return batch
    }

    /// The entry's payload, with another name for the member that it adds.
    private static func renaming(_ founding: Entry, to name: String) throws -> [UInt8] {
        var record = try EntryRecord(encoded: founding.payload)
        let events = try JSON.decode([DirectoryEvent].self, from: record.events).map { event in
            guard case .memberJoined(let node, _, let address, let file, let start, let process) = event else {
                return event
            }
            return .memberJoined(
                node: node, name: name, address: address, file: file, startCounter: start, process: process)
        }
        record.events = try JSON.encode(events)
        return record.encoded()
    }
}

extension RecoveredGroup {
    /// Every leader begins its term with an empty entry, so a founder's log lacks one only if a restore has written it.
    /// A node that joined later may have received just those entries, but is not among the group's first members.
    fileprivate func isUnstartedRestore(on node: NodeID) -> Bool {
        descriptor.configuration.voters == [node] && log.base.index == .zero
            && log.entries.allSatisfy { $0.type == .record }
    }
}
