package import HoldfastDirectory
public import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
public import HoldfastProtocol

/// The common interface of a node and a client: entities, members, and the cluster's state.
public protocol ClusterAccess: Sendable {
    /// The connection to the cluster, which only Holdfast can create and use.
    var requestChannel: RequestChannel { get }
    /// The entities of a kind. A node runs the kind from now on; the first call in the cluster fixes its number of
    /// shards.
    func entities<E: Entity>(_ kind: E.Type, shards: Int) async throws(Failure) -> EntityCollection<E>
}

extension ClusterAccess {
    /// - Throws: `.unknownKind` if no node has registered the kind.
    package func requireKind(_ kind: String, timeout: Duration) async throws(Failure) {
        let cluster = ignoringCancellation
        // Only the coordinator can know for sure that a kind does not exist.
        var isKnown = try await cluster.clusterMap(timeout: timeout).kinds.contains { $0.name == kind }
        if !isKnown {
            isKnown = try await cluster.status(timeout: timeout).shards.contains { $0.shard.hasPrefix(kind + "/") }
        }
        guard isKnown else {
            throw Failure(
                .unknownKind, "the cluster has no entity kind named “\(kind)”; a node that runs it registers it")
        }
    }

    /// Waits until at least `count` members are up.
    /// - Returns: how many are up. Another node may still know fewer.
    /// - Throws: `.timedOut`, with the number of members that are up; `.unavailable` if the task is cancelled.
    @discardableResult
    public func waitFor(members count: Int, timeout: Duration = .seconds(60)) async throws(Failure) -> Int {
        let clock = ContinuousClock()
        let end = clock.now + timeout
        var up = 0
        while clock.now < end {
            if let map: ClusterMap = try await poll(.shardMap) {
                up = map.members.count { $0.status == .up }
                if up >= count { return up }
            }
            try await pauseBetweenPolls()
        }
        throw Failure(.timedOut, "waited for \(counted(count, "member")); \(counted(up, "is", "are")) up")
    }

    /// Waits until every shard has an owner and all its replicas. A member may be down; before you stop a node, use
    /// ``waitUntilSettled(members:timeout:)``.
    public func waitUntilSettled(timeout: Duration = .seconds(60)) async throws(Failure) {
        let clock = ContinuousClock()
        let end = clock.now + timeout
        while clock.now < end {
            if let status: ClusterStatus = try await poll(.status), status.isSettled { return }
            try await pauseBetweenPolls()
        }
        throw Failure(.timedOut, "the shards have not settled; `holdfast cluster shards` shows which are behind")
    }

    /// Waits until the cluster has at least `count` members, all members answer, and no move is planned or under way,
    /// as `holdfast cluster wait --settled` does. Then any one node may be stopped. A member that is down, and whose
    /// replicas others have taken, does not count.
    /// - Returns: the number of members.
    /// - Throws: `.timedOut`, with the last reason.
    @discardableResult
    public func waitUntilSettled(members count: Int, timeout: Duration = .seconds(60)) async throws(Failure) -> Int {
        let start = ContinuousClock.now
        var watch = SettlingWatch(members: count)
        repeat {
            let asked = ContinuousClock.now - start
            if let up = watch.judge(try await poll(.status), askedAfter: asked) { return up }
            try await pauseBetweenPolls()
        } while ContinuousClock.now - start < timeout
        throw Failure(.timedOut, "the cluster has not settled: \(watch.reason); `holdfast cluster status` shows more")
    }

    /// One attempt of a wait; nil after a failure that may pass.
    private func poll<D: Decodable>(_ request: ClusterRequest) async throws(Failure) -> D? {
        do { return try await document(request, .seconds(2)) as D } catch {
            if error.code == .closed { throw error }
            return nil
        }
    }

    private func pauseBetweenPolls() async throws(Failure) {
        do { try await Task.sleep(for: .milliseconds(50)) } catch { throw .cancelled }
    }

    /// Questions about all shards of a kind.
    /// - Throws: `.unknownKind`.
    package func questions(about kind: String, timeout: Duration = .seconds(10)) async throws(Failure) -> KindQuestions
    {
        try await KindQuestions(kind) { await perform($0, timeout: timeout) }
    }

    /// Members, kinds and owners as one node knows them.
    package func clusterMap(timeout: Duration = .seconds(10)) async throws(Failure) -> ClusterMap {
        try await document(.shardMap, timeout)
    }

    /// Members, owners, and how far replicas are behind, from the coordinator.
    public func status(timeout: Duration = .seconds(10)) async throws(Failure) -> ClusterStatus {
        try await document(.status, timeout)
    }

    /// One node's map, and the status with the cluster's problems, or why no coordinator answers.
    package func health(timeout: Duration) async throws(Failure) -> (ClusterMap, Result<ClusterStatus, Failure>) {
        let map = try await clusterMap(timeout: timeout)
        let lacksMajority = map.problems.contains { $0.type == .noMajority }
        do throws(Failure) {
            return (map, .success(try await status(timeout: lacksMajority ? min(timeout, .seconds(2)) : timeout)))
        } catch {
            return ((try? await clusterMap(timeout: .seconds(1))) ?? map, .failure(error))
        }
    }

    /// Changes the directory; returns the resulting map. Its retries take effect once.
    /// - Throws: the code `outcome-unknown` if the change may have been made; it is safe to repeat.
    package func change(_ command: DirectoryCommand, timeout: Duration = .seconds(10)) async throws(Failure)
        -> ClusterMap
    {
        let change = DirectoryRequest.change(DirectoryChange(command, request: .random()))
        return try await perform(change.request, timeout: timeout).decoded()
    }

    private func document<D: Decodable>(_ request: ClusterRequest, _ timeout: Duration) async throws(Failure) -> D {
        try await perform(.cluster(request), timeout: timeout).decoded()
    }

    /// Timers that were due before the cluster was restored from a backup, and wait for an operator; nil if there are
    /// none. Without those of shards that have no owner.
    package func suspendedTimers(_ status: ClusterStatus, timeout: Duration = .seconds(10)) async -> SuspendedTimers? {
        guard status.timersHeldBefore != nil else { return nil }
        var sum: SuspendedTimers?
        for line in status.shards where line.owner != nil {
            guard let shard = ShardID(line.shard) else { continue }
            let question = ShardQuestion(
                kind: shard.kind, shard: UInt32(shard.number), .read(.status))
            let code: ShardCode? = try? await perform(.shard(question), timeout: timeout).decoded()
            if let suspended = code?.heldTimers { sum = sum + suspended }
        }
        return sum
    }

    /// The consumers whose positions the cluster stores.
    package func consumers(timeout: Duration = .seconds(10)) -> ConsumerTable {
        ConsumerTable(self, timeout: timeout)
    }
}

/// Decides from successive statuses when a wait for a settled cluster is over.
package struct SettlingWatch {
    private let count: Int
    /// Why it is not over.
    package private(set) var reason = ""
    /// Since when the coordinator has shown a settled cluster with these owners.
    private var calm: (since: Duration, owners: [NodeID?])?

    /// A coordinator does not tell its plans while a member is down. It begins them once a node has been steady for 2 s.
    private static let calmMin = Duration.seconds(3)

    package init(members: Int) { count = members }

    /// - Parameter asked: the time from the start of the wait to the request for this status.
    /// - Returns: the number of members, if the wait is over.
    package mutating func judge(_ status: ClusterStatus?, askedAfter asked: Duration) -> Int? {
        let before = calm.take()
        guard var status else { return wait("no coordinator responds") }
        let replaced = status.replacedMembers
        status.members.removeAll { replaced.contains($0.node) }
        if let reason = status.unsettledReason { return wait(reason) }
        let up = status.members.count { $0.status == .up }
        guard up >= count else { return wait("it has \(counted(up, "member")), not \(count)") }
        // A node that froze just before the wait began still counts as reachable.
        guard .milliseconds(status.silenceMax) <= asked else {
            return wait("a member has not responded since the wait began")
        }
        if replaced.isEmpty { return up }
        let owners = status.shards.map(\.owner)
        let since = before.flatMap { $0.owners == owners ? $0.since : nil } ?? asked
        calm = (since, owners)
        return asked - since >= Self.calmMin ? up : wait("its coordinator may still plan moves")
    }

    private mutating func wait(_ reason: String) -> Int? {
        self.reason = reason
        return nil
    }
}

/// The state of an effect handler in the cluster, as HTTP and `--json` show it.
package struct HandlerStatus: Encodable, Sendable {
    /// The effect's name, and its handler's.
    package var name: String
    /// Owners of shards whose program has the handler.
    package var nodes: [UInt32]
    /// Effects that are not done yet, including parked ones.
    package var waiting = 0
    package var paused = false
}

extension ClusterAccess {
    /// Every handler that a program has, that an effect waits for, or that is paused; by name.
    package func handlers(timeout: Duration = .seconds(10)) async throws(Failure) -> [HandlerStatus] {
        var nodes: [String: Set<UInt32>] = [:]
        var waiting: [String: Int] = [:]
        let map = try await clusterMap(timeout: timeout)
        for kind in map.kinds {
            let questions = try await questions(about: kind.name, timeout: timeout)
            for (_, code) in await questions.codes() {
                guard case .success(let code) = code else { continue }
                for name in code.effects { nodes[name, default: []].insert(code.owner.rawValue) }
            }
            for (_, work) in try await questions.work(.outbox) where work.type == "effect" {
                waiting[work.name ?? "", default: 0] += 1
            }
        }
        let paused = Set(map.pausedEffects)
        return paused.union(nodes.keys).union(waiting.keys).sorted().map { name in
            HandlerStatus(
                name: name, nodes: (nodes[name] ?? []).sorted(), waiting: waiting[name] ?? 0,
                paused: paused.contains(name))
        }
    }
}

extension Failure.Code {
    /// The request may have taken effect.
    package static let outcomeUnknown = Self("outcome-unknown")
}

extension Failure {
    package static let unexpectedAnswer = Failure(.unreadableReply, "the node sent an unexpected response")
}

extension Response {
    /// The document that was asked for.
    package func body() throws(Failure) -> [UInt8] {
        switch self {
        case .document(let body): return body
        case .failed(let failure) where failure.outcome == .unknown:
            throw Failure(.outcomeUnknown, failure.failure.message)
        case .failed(let failure): throw failure.failure
        case .committed, .answered, .refused: throw .unexpectedAnswer
        }
    }

    /// The document, from JSON.
    package func decoded<Value: Decodable>() throws(Failure) -> Value {
        try decoded { try JSON.decode(Value.self, from: $0) }
    }

    package func decoded<Value>(by decode: ([UInt8]) throws -> Value) throws(Failure) -> Value {
        let body = try body()
        do { return try decode(body) } catch {
            throw Failure(.unreadableReply, "the node's response is not a \(Value.self): \(error)")
        }
    }
}

extension ClusterStatus {
    /// The members that are down, and that no shard needs any more.
    fileprivate var replacedMembers: Set<NodeID> {
        let down = members.filter { $0.status == .down && !$0.isReachable }.map(\.node)
        return Set(down).subtracting(shards.flatMap { $0.voters + $0.wanted })
    }
}
