import Foundation
package import HoldfastDirectory
internal import HoldfastEngine
public import HoldfastEntities
import HoldfastJournal
public import HoldfastNode
package import HoldfastPrimitives
package import HoldfastProtocol
import Logging

/// Replaces a node whose folder is damaged or an old copy; `holdfast node repair` for programs.
///
/// ```swift
/// var configuration = NodeConfiguration(dataDirectory: "data/3")
/// configuration.seeds = ["127.0.0.1:7400"]
/// let replacement = try await NodeReplacement.run(configuration, kinds: [BankAccount.self])
/// ```
public struct NodeReplacement: Hashable, Sendable {
    /// The old node's number. The cluster has removed it.
    public var replaced: UInt32
    /// The old node's name.
    public var name: String
    /// The new node's number.
    public var node: UInt32
    /// Where the old files are now. Delete them once the new node works.
    public var setAside: String
    /// The name of the new node.
    package var newName = ""
    /// The shards that were pinned to the old node, and are pinned to the new one.
    package var pinned: [String] = []

    /// Sets the folder's files aside, has a new node join on it, and waits until its peers have filled it.
    ///
    /// Nothing is changed unless the peers can do without the old node: of each of its shards a majority must be up
    /// without it. On return the new node has stopped, and is started as the old one was. It has the old one's pinned
    /// shards and the name that it was given, but another number.
    /// - Parameters:
    ///   - configuration: with which the node is started, and at least one seed. The node must not run.
    ///   - old: the old node's number or name, if its journal is unreadable.
    ///   - timeout: how long to wait for the replicas. After that the new node can still be started, and goes on.
    ///   - progress: replicas that are complete, of all.
    /// - Throws: `.refused` for a node that runs, `.unavailable` if its peers cannot agree to replace it.
    public static func run(
        _ configuration: NodeConfiguration, kinds: [any Entity.Type], replacing old: String? = nil,
        timeout: Duration = .seconds(600), progress: OperationProgress = { _, _ in }
    ) async throws(OperationFailure) -> NodeReplacement {
        do {
            return try await replace(configuration, kinds, old, timeout, { _ in }, progress)
        } catch {
            throw .describing(error)
        }
    }

    /// Like `run`, but throws the original errors.
    /// - Parameter setAside: called once the old files have been moved.
    package static func replace(
        _ configuration: NodeConfiguration, _ kinds: [any Entity.Type], _ old: String?, _ timeout: Duration,
        _ setAside: (String) -> Void, _ progress: OperationProgress
    ) async throws -> NodeReplacement {
        var configuration = configuration
        let (aside, member, status) =
            if let resumed = try await resume(configuration, old) {
                resumed
            } else {
                try await begin(configuration, old)
            }
        setAside(aside.location)
        let name = configuration.name
        // A name with the old node's number would mislead, unless the operator has chosen it.
        if name == member.name || (name.isEmpty && member.name != "node-\(member.id)") {
            configuration.predecessor = member.id
        }
        // A join under a name that is in use would be refused.
        if status.members.contains(where: { $0.name == name && $0.status != .removed }) { configuration.name = "" }
        let node: Node
        do {
            node = try await Node.start(configuration, kinds: kinds)
            try await node.waitUntilReady()
        } catch {
            try aside.putBack()
            throw error
        }
        let pinned = status.shards.filter { $0.pinned == member.id }
        let newName: String
        do {
            try await pin(pinned.map { ($0.group, $0.shard) }, to: node, replacing: member)
            newName = try await fill(node, replacing: member, timeout, progress)
        } catch {
            await node.stop()
            throw error
        }
        await node.stop()
        return NodeReplacement(
            replaced: member.id.rawValue, name: member.name, node: node.id.rawValue, setAside: aside.location,
            newName: newName, pinned: pinned.map(\.shard))
    }

    private typealias Beginning = (aside: SetAside, member: Member, status: ClusterStatus)

    private static func begin(_ configuration: NodeConfiguration, _ old: String?) async throws -> Beginning {
        let folder = try JournalFolder(locking: configuration.dataDirectory)
        let (member, status) = try await MemberLookup.find(folder.identity(), named: old, by: configuration)
        return (try SetAside(folder, stamp: stamp()), member, status)
    }

    /// Goes on with a repair that ended after it had set the files aside, and before its new node joined.
    private static func resume(_ configuration: NodeConfiguration, _ old: String?) async throws -> Beginning? {
        guard let aside = SetAside(unfinishedIn: configuration.dataDirectory) else { return nil }
        try aside.finish()
        let identity = try JournalFolder(locking: aside.location).identity()
        let (member, status) = try await MemberLookup.find(identity, named: old, by: configuration)
        // Otherwise the files are those of a repair that was completed.
        return member.status == .removed ? nil : (aside, member, status)
    }

    /// Comes before the removal, which drops the old member's pins, so that the directory has them at every moment.
    private static func pin(_ shards: [(group: GroupID, name: String)], to node: Node, replacing old: Member)
        async throws
    {
        for shard in shards {
            // The move is refused until the coordinator counts the new node as up.
            let end = ContinuousClock.now + .seconds(30)
            while (try? await node.change(.move(group: shard.group, node: node.id))) == nil {
                guard ContinuousClock.now < end else {
                    throw OperationFailure(
                        .outcomeUnknown, "unfinished",
                        "node \(node.id) has joined, but its pins are not confirmed. Start the node as before, run "
                            + "`holdfast cluster move SHARD \(node.id)` for \(shards.map(\.name).joined(separator: ", ")), "
                            + "and then `holdfast cluster remove \(old.id)`.")
                }
                try await Task.sleep(for: .milliseconds(100))
            }
        }
    }

    /// Removes the old member, waits until the new node has its replicas, and returns its name.
    private static func fill(
        _ node: Node, replacing old: Member, _ timeout: Duration, _ progress: OperationProgress
    ) async throws -> String {
        let clock = ContinuousClock()
        let end = clock.now + timeout
        do throws(Failure) {
            if old.status != .removed { _ = try await node.change(.remove(node: old.id), timeout: .seconds(30)) }
        } catch {
            throw OperationFailure(
                .outcomeUnknown, "unfinished",
                "node \(node.id) has joined, but the removal of node \(old.id) is not confirmed (\(error.message)). "
                    + "Start the node as before, and run `holdfast cluster remove \(old.id)`.")
        }
        while clock.now < end {
            if let status = try? await node.status(timeout: .seconds(2)) {
                let isGone = status.members.first { $0.node == old.id }.map { $0.status == .removed } ?? true
                if isGone, status.isSettled { return status.members.first { $0.node == node.id }?.name ?? "" }
                let complete = status.shards.count {
                    $0.owner != nil && $0.voters == $0.wanted && !$0.voters.contains(old.id)
                }
                progress(Int64(complete), Int64(status.shards.count))
            }
            try await clock.sleep(for: .milliseconds(100))
        }
        throw OperationFailure(
            .outcomeUnknown, "unfinished",
            "node \(node.id) has replaced node \(old.id), but does not have all its replicas yet. Start it as "
                + "before to continue; `holdfast cluster shards` shows the progress.")
    }

    /// `20260301T120000Z`
    private static func stamp() -> String {
        ISO8601DateFormatter().string(from: Date()).filter { $0 != "-" && $0 != ":" }
    }
}

/// Finds the member to replace, and checks whether that is possible. Changes nothing.
private enum MemberLookup {
    /// How long a node that was just stopped may still appear to be reachable.
    private static let timeLimit = Duration.seconds(15)

    /// - Parameters:
    ///   - identity: the journal's, if it can be read.
    ///   - name: the node's number or name, if the journal cannot be read.
    static func find(_ identity: FileIdentity?, named name: String?, by configuration: NodeConfiguration) async throws
        -> (Member, ClusterStatus)
    {
        let data = configuration.dataDirectory
        let cluster: Cluster
        do {
            cluster = try await Cluster.connect(
                to: configuration.seeds, timeout: .seconds(10), tls: configuration.tls, logger: configuration.logger)
        } catch {
            throw OperationFailure(
                .unavailable, "no-healthy-peer",
                "no healthy peer responds: \(error.message) \(data) was left as it is. Without any peer, "
                    + "restore a backup: holdfast journal restore --from BACKUP --data NEW-DIRECTORY")
        }
        let address = configuration.advertisedAddress ?? configuration.listenAddress
        return try await cluster.closing { cluster in
            let map = try await cluster.clusterMap()
            if let own = identity?.cluster, own != map.cluster {
                throw OperationFailure(
                    .refused, "other-cluster",
                    "\(data) belongs to cluster \(own), and the seeds are nodes of another one, "
                        + "\(map.cluster). Nothing was changed.")
            }
            let member = try member(identity, named: name, address: address, in: data, map)
            return (member, try await check(member, in: data, cluster))
        }
    }

    private static func member(
        _ identity: FileIdentity?, named name: String?, address: String, in data: String, _ map: ClusterMap
    ) throws(OperationFailure) -> Member {
        if let name { return try map.node(name) }
        if let node = identity?.node, let found = map.members.first(where: { $0.id == node }) { return found }
        if let identity, identity.node == nil {
            throw .usage(
                "\(data) has not joined a cluster: there is nothing to repair. Start a node on it, or on an "
                    + "empty data directory.")
        }
        let here = map.members.filter { $0.status != .removed && $0.address.description == address }
        if here.count == 1 { return here[0] }
        throw .usage(
            "\(data) no longer shows which node it belongs to: give --replaces with the node's number; "
                + "`holdfast cluster members` lists them. Nothing was changed.")
    }

    /// Refuses if a shard would lose its majority, or if the node runs.
    private static func check(_ member: Member, in data: String, _ cluster: Cluster) async throws -> ClusterStatus {
        let clock = ContinuousClock()
        let end = clock.now + timeLimit
        var status = try await status(of: cluster)
        while member.status != .removed, status.members.contains(where: { $0.node == member.id && $0.isReachable }) {
            // Asks the node itself, as the others may not have noticed its end yet.
            let isRunning =
                (try? await cluster.replicaStatus(of: .directory, on: member.id, timeout: .seconds(1))) != nil
            guard !isRunning, clock.now < end else {
                throw OperationFailure(
                    .refused, "running",
                    "node \(member.id) runs at \(member.address): \(data) is a copy of a data directory in use and "
                        + "needs no repair. Nothing was changed. To add a node, start one on an empty data directory.")
            }
            try await clock.sleep(for: .milliseconds(200))
            status = try await self.status(of: cluster)
        }
        let reachable = Set(
            status.members.filter { $0.isReachable && $0.node != member.id && $0.status != .removed }.map(\.node))
        let lost = status.shards.filter { shard in
            shard.voters.contains(member.id)
                && shard.voters.count(where: { reachable.contains($0) }) <= shard.voters.count / 2
        }
        guard lost.isEmpty else {
            let list = Problem.list(lost.map(\.shard))
            throw OperationFailure(
                .unavailable, "no-majority",
                "without node \(member.id) no majority is left of \(list): its peers cannot agree to replace it. "
                    + "\(data) was left as it is. Start the other nodes first; if they are lost as well, "
                    + "`holdfast cluster recover NODE…` shows which acknowledged commands may be lost by going on "
                    + "without them.")
        }
        return status
    }

    private static func status(of cluster: Cluster) async throws -> ClusterStatus {
        do {
            return try await cluster.status(timeout: .seconds(10))
        } catch {
            throw OperationFailure(
                .unavailable, "no-healthy-peer",
                "the peers respond, but have no coordinator: a majority of the cluster directory's voters must be up. "
                    + "Nothing was changed. (\((error as Failure).message))")
        }
    }
}

/// Keeps a node's files under another name while a new node replaces it.
///
/// The whole folder is renamed if possible. Otherwise (for a mount point, the working folder, or a parent without write
/// permission) the files are moved to a folder within it.
private struct SetAside {
    /// The node's folder.
    let folder: String
    /// Where its files are now.
    let location: String
    private let isWithin: Bool

    /// - Throws: with everything as it was.
    init(_ folder: JournalFolder, stamp: String) throws {
        self.folder = folder.path
        let beside = "\(folder.path).set-aside-\(stamp)"
        do throws(JournalError) {
            try folder.move(to: beside)
            location = beside
            isWithin = false
        } catch {
            let within = "\(folder.path)/set-aside-\(stamp)"
            guard mkdir(within, 0o700) == 0 else { throw error }
            location = within
            isWithin = true
            do {
                try Self.move(Self.names(in: folder.path), from: folder.path, to: within)
            } catch {
                try? putBackFiles()
                throw error
            }
        }
    }

    /// The files that were set aside last; nil if there are none, or if the folder may belong to a node.
    init?(unfinishedIn path: String) {
        folder = URL(fileURLWithPath: path).path
        if FileManager.default.fileExists(atPath: "\(folder)/\(Self.journal)") {
            guard let new = try? JournalFolder(locking: folder).identity(), new.cluster == nil else { return nil }
        }
        func stamps(after prefix: String) -> [(stamp: Substring, path: String)] {
            let (parent, name) = (
                NSString(string: prefix).deletingLastPathComponent, NSString(string: prefix).lastPathComponent
            )
            return ((try? FileManager.default.contentsOfDirectory(atPath: parent)) ?? [])
                .filter { $0.hasPrefix(name) && !Self.names(in: "\(parent)/\($0)").isEmpty }
                .map { ($0.dropFirst(name.count), "\(parent)/\($0)") }
        }
        let found = stamps(after: "\(folder).set-aside-") + stamps(after: "\(folder)/set-aside-")
        guard let newest = found.max(by: { $0.stamp < $1.stamp }) else { return nil }
        location = newest.path
        isWithin = newest.path.hasPrefix(folder + "/")
    }

    /// Moves the files that an interruption has left behind their journal.
    func finish() throws {
        let left = Self.names(in: folder)
        guard isWithin, !left.contains(Self.journal) else { return }
        let moved = Self.names(in: location)
        try Self.move(left.filter { !moved.contains($0) }, from: folder, to: location)
    }

    /// Restores the old folder, unless the new one already belongs to a node.
    func putBack() throws {
        if FileManager.default.fileExists(atPath: folder + "/journal.db") {
            let new = try JournalFolder(locking: folder)
            guard new.identity()?.cluster == nil else { return }
        }
        if isWithin { return try putBackFiles() }
        if FileManager.default.fileExists(atPath: folder) { try FileManager.default.removeItem(atPath: folder) }
        try DurableFile.rename(location, to: folder)
    }

    private func putBackFiles() throws {
        let old = Self.names(in: location)
        if old.contains(Self.journal) { for name in Self.names(in: folder) { unlink("\(folder)/\(name)") } }
        try Self.move(old.reversed(), from: location, to: folder)
        rmdir(location)
    }

    private static let journal = "journal.db"

    /// The journal's file comes first. A write-ahead log without it is refused, but the file without its write-ahead
    /// log would look like an older, valid journal.
    private static func names(in folder: String) -> [String] {
        let content = (try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []
        return content.filter { $0 == journal }
            + content.filter { $0.hasPrefix(journal + "-") || $0 == "lock" || $0 == "deciding" }.sorted()
    }

    private static func move(_ names: [String], from old: String, to new: String) throws(OperationFailure) {
        for name in names {
            guard Foundation.rename("\(old)/\(name)", "\(new)/\(name)") == 0 else {
                throw DurableFile.failed("\(new)/\(name)")
            }
            if name == journal {
                try DurableFile.flushFolder(new)
                try DurableFile.flushFolder(old)
            }
        }
        try DurableFile.flushFolder(new)
        try DurableFile.flushFolder(old)
    }
}

/// Finds nodes and shards by what an operator typed.
extension ClusterMap {
    /// A node by its number or its name.
    package func node(_ text: String) throws(OperationFailure) -> Member {
        let number = UInt32(text).map(NodeID.init(_:))
        if let found = members.first(where: { $0.id == number }) { return found }
        if let found = members.named(text) { return found }
        throw .noSuchThing("there is no node “\(text)” in this cluster; `holdfast cluster members` lists them")
    }

    /// A shard by its name: `counter/7`.
    package func group(_ text: String) throws(OperationFailure) -> GroupID {
        guard let shard = ShardID(text) else {
            throw .usage("“\(text)” is not a shard: write KIND/NUMBER, as in counter/7")
        }
        guard let kind = kinds.first(where: { $0.name == shard.kind }) else {
            throw .noSuchThing(
                "the cluster has no entity kind “\(shard.kind)”; `holdfast cluster shards` lists the shards")
        }
        guard shard.number < kind.shards else {
            throw .noSuchThing(
                "\(shard.kind) has \(counted(kind.shards, "shard")), \(shard.kind)/0 to \(shard.kind)/\(kind.shards - 1)"
            )
        }
        return GroupID(kind.firstGroup.rawValue + UInt32(shard.number))
    }
}

extension Cluster {
    /// Runs `body`, and closes the connections, also after an error.
    package func closing<Value>(after body: (Cluster) async throws -> Value) async throws -> Value {
        do {
            let value = try await body(self)
            await close()
            return value
        } catch {
            await close()
            throw error
        }
    }
}
