internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft

/// Which group keeps an entity, and who probably leads it, as of the newest applied directory.
struct Router {
    private(set) var kinds: [String: KindRecord] = [:]
    /// Saves hashing the kind's name, as requests in a row mostly have the same one.
    private var lastKind: KindRecord?
    /// The nodes to ask for each shard, the best first: its voters, beginning with the preferred leader, then the
    /// nodes that are to get a replica. Only the directory sets them, so no route outlives its replica.
    private(set) var replicas: [GroupID: [NodeID]] = [:]
    /// The nodes that found no owner of a shard, in that order. The directory may be behind, so they are asked last.
    private var misses: [GroupID: (nodes: [NodeID], until: Instant)] = [:]

    var broken: BrokenRules = []

    private static let missLifetime = Span.seconds(10)

    mutating func follow(_ directory: DirectoryState) {
        kinds = [:]
        lastKind = nil
        for kind in directory.kinds { kinds[kind.name] = kind }
        for shard in directory.shards {
            let (voters, preferred) = (shard.reported.voters, shard.preferredLeader)
            let nodes =
                voters.filter { $0 == preferred } + voters.filter { $0 != preferred }
                + shard.replicas.filter { !voters.contains($0) }
            if replicas.updateValue(nodes, forKey: shard.group) != nodes { misses[shard.group] = nil }
        }
    }

    func route(to group: GroupID, now: Instant, where isReachable: (NodeID) -> Bool) -> NodeID? {
        guard let missed = misses[group], now < missed.until else { return replicas[group]?.first(where: isReachable) }
        return replicas[group]?.first { !missed.nodes.contains($0) && isReachable($0) }
            ?? missed.nodes.first(where: isReachable)
    }

    mutating func missed(_ group: GroupID, at node: NodeID, now: Instant) {
        guard replicas[group]?.contains(node) == true else { return }
        let earlier = misses[group].flatMap { now < $0.until ? $0.nodes : nil } ?? []
        misses[group] = (earlier.filter { $0 != node } + [node], now + Self.missLifetime)
    }

    mutating func group(kind: String, entity: [UInt8]) -> GroupID? {
        if lastKind?.name != kind {
            lastKind = kinds[kind]
            if broken.contains(.ignoreTag) { lastKind?.isTagged = false }
        }
        return lastKind?.group(of: entity)
    }
}

/// Requests that this node has forwarded to others and that are not answered yet.
struct ForwardedRequests {
    private(set) var items: [UInt64: Forwarded] = [:]
    /// How many of them each node has.
    private(set) var loads: [NodeID: ForwardLoad] = [:]
    /// Never reused by a later process of this node: a peer may still answer requests that an earlier one forwarded.
    private var next: UInt64
    /// No item has been waiting since an earlier time, so a tick need not look at them until this one has expired.
    private var earliest = Instant.distantFuture

    init(firstID: UInt64) { next = firstID }

    subscript(id: UInt64) -> Forwarded? { items[id] }
    var isEmpty: Bool { items.isEmpty }

    func hasRoom(for origin: Origin, at node: NodeID, _ settings: EngineSettings) -> Bool {
        let load = loads[node] ?? ForwardLoad()
        return load.count < settings.waitingRequestsMax
            && (load.bytes <= settings.waitingBytesMax || !origin.isCounted)
    }

    mutating func add(_ item: Forwarded) -> UInt64 {
        defer { next += 1 }
        items[next] = item
        earliest = min(earliest, item.arrived)
        loads[item.to, default: ForwardLoad()].add(1, bytes: item.origin.bytes)
        return next
    }

    mutating func take(_ id: UInt64) -> Forwarded? {
        guard let item = items.removeValue(forKey: id) else { return nil }
        loads[item.to]?.add(-1, bytes: -item.origin.bytes)
        if loads[item.to]?.count == 0 { loads[item.to] = nil }
        return item
    }

    /// In the order of forwarding. Filters before it sorts, as a busy node has thousands under way.
    func ids(where isWanted: (Forwarded) -> Bool) -> [UInt64] {
        items.compactMap { isWanted($0.value) ? $0.key : nil }.sorted()
    }

    /// The caller must take these items. The time for which a request may wait at its leader does not count.
    mutating func ids(waitingSinceBefore oldest: Instant) -> [UInt64] {
        guard earliest < oldest else { return [] }
        func since(_ item: Forwarded) -> Instant { item.arrived + (item.request.patience ?? .zero) }
        earliest = items.values.lazy.map(since).filter { $0 >= oldest }.min() ?? .distantFuture
        return ids { since($0) < oldest }
    }
}

/// Requests that were forwarded to one node and are not answered yet.
struct ForwardLoad: Equatable {
    var count = 0
    var bytes = 0

    mutating func add(_ count: Int, bytes: Int) {
        self.count += count
        self.bytes += bytes
    }
}

struct Forwarded {
    var origin: Origin
    var to: NodeID
    var group: GroupID
    /// Kept because it may have crashed the process, if that is lost. A client with a session flags its retries after a
    /// loss itself.
    var request: Request
    /// Hops between nodes before this one.
    var hops: UInt8
    /// When the request arrived at this node: its deadline stays the same however often it is forwarded.
    var arrived: Instant

    static let reroutesMax: UInt8 = 2

    /// Whether it may change something.
    var isCommand: Bool {
        switch request {
        case .cluster(.status), .cluster(.shardMap): false
        case .command, .cluster: true
        case .query, .history, .shard: request.mayChange
        }
    }

    /// A question about one node cannot go to another.
    var mayBeRerouted: Bool {
        origin.reroutes < Self.reroutesMax && origin.caller != .announcement && request(as: .again) != nil
    }

    /// The request to send to another node instead; nil if only this node can answer, or if a second execution could
    /// not be recognized as a retry.
    func request(as attempt: Attempt) -> Request? {
        switch request {
        case .command(var command):
            guard command.request != nil else { return nil }
            if command.attempt != .afterLoss { command.attempt = attempt }
            return .command(command)
        case .query(var query):
            if query.attempt != .afterLoss { query.attempt = attempt }
            return .query(query)
        case .history, .shard, .cluster(.directory), .cluster(.status): return request
        case .cluster: return nil
        }
    }
}

extension Engine {
    /// Hops that a request may take between nodes: one to a member of the group, one more to its leader.
    private static let hopsMax: UInt8 = 2

    func forward(_ pending: OpenRequest, to group: GroupID) {
        guard pending.hops < Self.hopsMax, let target = target(for: group) else {
            var failure = RequestFailure.noOwner
            if let kind = pending.request.kind, !isRun(kind) {
                failure = .noRunner(of: kind, advice: settings.optionalKinds[kind])
            }
            return reject(pending, cannotCommitElsewhere(group) ? failure.asCannotCommit : failure)
        }
        forward(pending, to: target, of: group)
    }

    /// Whether another node can answer for a replica that cannot. A new replica may wait long for its copy, and a
    /// former one hears of no leader any more.
    func mayBypass(_ replica: Replica, with pending: OpenRequest) -> Bool {
        pending.hops < Self.hopsMax && target(for: replica.group) != nil
    }

    func forward(_ pending: OpenRequest, to target: NodeID, of group: GroupID) {
        guard forwarded.hasRoom(for: pending.origin, at: target, settings) else {
            return reject(pending, .overloaded)
        }
        tally.forwarded += 1
        let id = forwarded.add(
            Forwarded(
                origin: pending.origin, to: target, group: group, request: pending.request, hops: pending.hops,
                arrived: pending.arrived))
        var request = crashGuard.flagged(pending.request, now: now)
        if let parent = request.traceparent {
            request = request.traced(by: spans?.startUntilAnswer("forward", of: pending) ?? parent)
        }
        post(.forward(id: id, hops: pending.hops + 1, request), to: target)
    }

    private func target(for group: GroupID) -> NodeID? {
        func isReachable(_ peer: NodeID) -> Bool {
            peer != node && (peers[peer]?.isConnected ?? false)
                && (!peers[peer]!.isSuspected || settings.broken.contains(.keepForwarded))
        }
        if let leader = replica(group)?.raft.leader, isReachable(leader) { return leader }
        // A voter is among the first to know the next leader.
        if replica(group)?.raft.configuration.voters.contains(node) == true { return nil }
        return router.route(to: group, now: now, where: isReachable)
    }

    /// Forwarded requests follow their shard if the other node is silent or leads it no more. A command keeps its
    /// request id, so it takes effect once, no matter who answers first. It is flagged as a retry after a loss, as the
    /// node may be silent because of it.
    ///
    /// The number of moves is limited: overloaded nodes must not pass all their requests around forever.
    func reroute(isOf wanted: (Forwarded) -> Bool, after attempt: Attempt) {
        guard !forwarded.isEmpty, !settings.broken.contains(.keepForwarded) else { return }
        for id in forwarded.ids(where: wanted) {
            guard forwarded[id]!.mayBeRerouted, let again = forwarded[id]!.request(as: attempt),
                let item = forwarded.take(id)
            else { continue }
            tally.rerouted += 1
            // The flag lasts for only one attempt, which may find no leader.
            if attempt == .afterLoss { suspect(item.request) }
            var origin = item.origin
            origin.reroutes += 1
            if item.isCommand { origin.isDoubtful = !settings.broken.contains(.trustAfterReroute) }
            begin(OpenRequest(request: again, origin: origin, hops: item.hops, arrived: item.arrived))
        }
    }

    func forwardedReply(_ id: UInt64, _ response: Response, from peer: NodeID) {
        // Checked before it is removed: only the node that has the request may answer.
        guard forwarded[id]?.to == peer, let item = forwarded.take(id) else { return }
        guard case .failed(let failed) = response else {
            crashGuard.survived(item.request)
            return respond(to: item.origin, response)
        }
        if [.unavailable, .noMajority].contains(failed.failure.code) { router.missed(item.group, at: peer, now: now) }
        reject(item.request, from: item.origin, failed)
    }

    func loseForwarded(to peer: NodeID) {
        for id in forwarded.ids(where: { $0.to == peer }) {
            guard let item = forwarded.take(id) else { continue }
            suspect(item.request)
            respond(to: item.origin, .failed(item.isCommand ? .lostForwarded : .noOwner))
        }
    }
}
