internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastTransport
internal import Logging
internal import NIOCore

/// A client's connections to the cluster's nodes, its shard map, and its calls. Confined to its event loop.
///
/// Requests of one turn to one node share a frame.
final class ClusterLoop: CallCarrier {
    /// One node's address and the connection to it.
    private final class NodeLink {
        let address: NetworkAddress
        var connection: ClientConnection?
        var isOpen = false
        /// The node that answered last.
        var node: NodeID?
        #if !DEBUG && !CHECKED_ACCESS
            @exclusivity(unchecked)
        #endif
        var frame = ByteWriter(reserving: 0)
        /// Frames have been queued since the last flush.
        var hasQueued = false
        /// When an attempt on it last failed. Other nodes are preferred until it answers, or for `suspicionMax`.
        var suspectedAt: Instant?
        var isSuspect: Bool { suspectedAt != nil }
        var backoff: Backoff
        /// Why TLS has failed since the connection was last open.
        var tlsError: TransportError?
        /// Why it was last closed, or could not be opened.
        var lastError: String?

        init(address: NetworkAddress, backoff: Backoff) {
            self.address = address
            self.backoff = backoff
        }
    }

    private let loop: any EventLoop
    private let clock = MonotonicClock()
    private let logger: Logger
    private let settings: TransportSettings
    private let seeds: [NetworkAddress]
    private var generator = RandomGenerator(seed: UInt64.random(in: .min ... .max))
    private var links: [String: NodeLink] = [:] {
        didSet { ownerLinks = [NodeLink?](repeating: nil, count: map?.owners.count ?? 0) }
    }
    /// The connection to each group's owner, by the group's index in the map; set at its first use.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    private var ownerLinks: [NodeLink?] = []
    /// The unanswered attempt of each call, by the call's slot.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    private var attempts: [(correlation: UInt64, link: NodeLink)?] = []
    private var map: ClusterMap?
    private var kinds: [String: KindRecord] = [:] { didSet { lastKind = nil } }
    /// Saves hashing the kind's name, as requests in a row mostly have the same one.
    #if !DEBUG && !CHECKED_ACCESS
        @exclusivity(unchecked)
    #endif
    private var lastKind: KindRecord?
    private var addresses: [NodeID: String] = [:]
    /// The nodes that recoveries have given up. If they run again, writes that they accept are lost.
    private var lineage: [NodeID] = []
    private var isFlushScheduled = false
    private var lastRefresh: Instant?
    /// Requests for the map that have not ended.
    private var openRefreshes = 0
    private var isClosed = false
    private var refresher: RepeatedTask?
    let calls: Calls
    /// How often the map is refreshed at least, so that the client knows new nodes before the old ones are gone.
    private static let refreshInterval = TimeAmount.seconds(2)
    /// A suspect node gets no requests that could clear it. By this time a silent one owns no shard in any map.
    var suspicionMax = Span.seconds(15)
    /// The least number of connections, so that the client survives the loss of one node.
    private static let linksMin = 3
    /// A frame of this size is sent before the turn ends. Otherwise callers that were answered together would send
    /// their next requests together, and client and node would work in turns.
    private static let frameBytes = 4 << 10
    /// The last connection error, for the message if no node can be reached.
    private(set) var lastError: String?
    /// Spreads requests without a known owner over the open connections.
    private var rotation = 0
    /// Set while requests that must stay in order are sent.
    private var keepsRoute = false
    private var onFirstMap: (() -> Void)?

    init(loop: any EventLoop, seeds: [NetworkAddress], settings: TransportSettings, logger: Logger) {
        self.loop = loop
        self.seeds = seeds
        self.settings = settings
        self.logger = logger
        calls = Calls(loop: loop, clock: clock, attemptTimeout: .milliseconds(1_500), flowWaitMax: 1_000)
        calls.carrier = self
    }

    func start(onFirstMap: @escaping () -> Void) {
        self.onFirstMap = onFirstMap
        for seed in seeds { dial(seed.description) }
        let bound = NIOLoopBound(self, eventLoop: loop)
        refresher = loop.scheduleRepeatedTask(initialDelay: Self.refreshInterval, delay: Self.refreshInterval) { _ in
            if bound.value.map != nil, bound.value.openRefreshes == 0 { bound.value.refresh() }
        }
    }

    func close() {
        isClosed = true
        refresher?.cancel()
        calls.close()
        for key in links.keys.sorted() { links[key]!.connection?.close() }
        links = [:]
        attempts = []
    }

    // MARK: Connections

    private func link(for address: String) -> NodeLink? {
        if let link = links[address] { return link }
        guard let parsed = try? NetworkAddress(parsing: address) else { return nil }
        let link = NodeLink(address: parsed, backoff: Backoff(settings.backoff))
        links[address] = link
        return link
    }

    private func dial(_ address: String) { if let link = link(for: address) { dial(link) } }

    private func dial(_ link: NodeLink) {
        guard link.connection == nil, !isClosed else { return }
        var identity = HandshakeIdentity.client(of: map?.cluster)
        identity.lineage = lineage
        let connection = ClientConnection(
            to: link.address, hello: Hello(role: .client, identity: identity), loop: loop,
            settings: settings, logger: logger)
        link.connection = connection
        connection.onOpen = { [self] welcome in
            link.isOpen = true
            link.node = welcome.identity.node
            link.suspectedAt = nil
            link.backoff.reset()
            note(tlsError: nil, on: link)
            if map == nil { refresh() }
            flushSoon()
        }
        connection.onFrame = { [self] frame in received(frame, on: link) }
        connection.onReadCycleEnd = { [self] in if isFlushScheduled { flush() } }
        connection.onClose = { [self] error in closed(link, error) }
        connection.connect()
    }

    private func closed(_ link: NodeLink, _ error: TransportError) {
        if case .closed = error.code {
        } else {
            lastError = error.message
            link.lastError = error.message
        }
        // A node that rejects this side's certificate may reset the connection before its alert is read.
        if error.code != .lost { note(tlsError: error.code == .untrusted ? error : nil, on: link) }
        link.connection = nil
        link.isOpen = false
        link.frame.removeAll()
        link.hasQueued = false
        let lost = takeAttempts(on: link)
        calls.lost(lost)
        guard !isClosed else { return }
        let isWanted = seeds.contains(link.address) || addresses.values.contains(link.address.description)
        guard isWanted else {
            note(tlsError: nil, on: link)
            return links[link.address.description] = nil
        }
        let pause = link.backoff.next(using: &generator)
        loop.assumeIsolated().scheduleTask(in: .nanoseconds(pause.nanoseconds)) { [self] in dial(link) }
        if !lost.isEmpty { refreshIfStale() }
    }

    /// Without this, callers would be advised to start a node that is running.
    private func note(tlsError: TransportError?, on link: NodeLink) {
        guard tlsError != nil || link.tlsError != nil else { return }
        link.tlsError = tlsError
        let reason = links.keys.sorted().compactMap { address in
            links[address]?.tlsError.map { "the TLS connection to \(address) fails: \($0)" }
        }.first
        let renewal = settings.security?.rejection.map { "; the changed TLS files cannot be used: \($0)" } ?? ""
        calls.obstacle = reason.map { RequestFailure(.notCommitted, .unavailable, $0 + renewal) }
    }

    // MARK: Requests

    /// Begins calls whose requests to one shard take the same connection.
    func begin(together requests: [Request], timeout: Span, completion: @escaping ([Response]) -> Void) {
        guard !requests.isEmpty else { return completion([]) }
        var responses = [Response](repeating: .document([]), count: requests.count)
        var open = requests.count
        func end(_ position: Int, _ response: Response) {
            responses[position] = response
            open -= 1
            if open == 0 { completion(responses) }
        }
        keepsRoute = true
        defer { keepsRoute = false }
        for (position, request) in requests.enumerated() {
            if let problem = request.sizeProblem {
                end(position, .failed(problem))
            } else {
                calls.begin(request, timeout: timeout) { end(position, $0) }
            }
        }
    }

    func send(_ request: Request, to shard: GroupID?, correlation: UInt64) -> Bool {
        guard let link = choose(request, shard) else { return false }
        // The frame and another request of the largest size would exceed the limit.
        if link.frame.count + request.bytesMax > settings.clientFrameBytesMax { enqueue(frameOf: link) }
        link.frame.write(correlation)
        link.frame.write(request)
        let slot = CallTable.slot(of: correlation)
        while attempts.count <= slot { attempts.append(nil) }
        attempts[slot] = (correlation, link)
        if link.frame.count >= Self.frameBytes {
            send(frameOf: link)
        } else {
            flushSoon()
        }
        return true
    }

    /// A tunnel or a load balancer may carry all other requests, so the address that failed must be named.
    func obstacle(to request: Request) -> RequestFailure? {
        guard case .cluster(.replica(let inquiry)) = request, let address = addresses[inquiry.node],
            links[address]?.tlsError == nil
        else { return nil }
        let reason = links[address]?.lastError.map { " (\($0))" } ?? ""
        return RequestFailure(
            .notCommitted, .unavailable,
            "this request needs a direct connection to node \(inquiry.node), which cannot be reached at its advertised "
                + "address \(address)\(reason)")
    }

    /// The owner's connection if there is one; else any open one, reliable ones first.
    private func choose(_ request: Request, _ shard: GroupID?) -> NodeLink? {
        // Only this node can answer.
        if case .cluster(.replica(let inquiry)) = request {
            guard let address = addresses[inquiry.node], let link = link(for: address) else { return nil }
            if link.isOpen { return link }
            dial(link)
            return nil
        }
        if let link = ownerLink(of: shard ?? group(of: request)) {
            if link.isOpen, !link.isSuspect { return link }
            dial(link)
        }
        let open = links.keys.sorted().compactMap { links[$0] }.filter(\.isOpen)
        guard !open.isEmpty else {
            // Any node that answers will know the others.
            for address in Set(addresses.values).sorted() { dial(address) }
            return nil
        }
        if !keepsRoute { rotation &+= 1 }
        let trusted = open.filter { !$0.isSuspect }
        return trusted.isEmpty ? open[rotation % open.count] : trusted[rotation % trusted.count]
    }

    func group(of request: Request) -> GroupID? {
        if case .shard(let question) = request {
            return kinds[question.kind].map { GroupID($0.firstGroup.rawValue &+ question.shard) }
        }
        guard let (kind, entity) = request.subject else { return nil }
        if lastKind?.name != kind { lastKind = kinds[kind] }
        return lastKind?.group(of: entity)
    }

    private func ownerLink(of group: GroupID?) -> NodeLink? {
        guard let group else { return nil }
        let position = Int(group.rawValue) - 1
        guard ownerLinks.indices.contains(position) else { return nil }
        if let link = ownerLinks[position] { return link }
        // Reads through the optional, as copying the map for each request would be slow.
        guard let map, map.owners[position] != 0, let address = addresses[NodeID(map.owners[position])] else {
            return nil
        }
        ownerLinks[position] = link(for: address)
        return ownerLinks[position]
    }

    private func flushSoon() {
        guard !isFlushScheduled else { return }
        isFlushScheduled = true
        loop.assumeIsolated().execute { [self] in flush() }
    }

    private func flush() {
        isFlushScheduled = false
        for link in links.values where link.isOpen { send(frameOf: link) }
    }

    private func send(frameOf link: NodeLink) {
        enqueue(frameOf: link)
        guard link.hasQueued else { return }
        link.hasQueued = false
        link.connection?.flush()
    }

    private func enqueue(frameOf link: NodeLink) {
        guard link.frame.count > 0 else { return }
        let bytes = link.frame.bytes
        link.frame = ByteWriter(reserving: min(bytes.count, 64 << 10))
        link.hasQueued = true
        guard link.connection?.send(bytes) ?? false else {
            // The queue is full: the requests in the frame were not sent, and may go to another node.
            return calls.lost(takeAttempts(on: link))
        }
    }

    private func received(_ frame: [UInt8], on link: NodeLink) {
        var reader = ByteReader(frame)
        do throws(MalformedBytes) {
            while !reader.isAtEnd {
                let correlation: UInt64 = try reader.read()
                let response = try reader.readResponse()
                _ = takeAttempt(correlation)
                link.suspectedAt = nil
                calls.answered(correlation, response)
            }
        } catch {
            logger.warning("a node sent a malformed response", metadata: ["error": "\(error)"])
            link.connection?.close()
        }
    }

    func attemptFailed(_ correlation: UInt64) {
        takeAttempt(correlation)?.suspectedAt = clock.now
        refreshIfStale()
    }

    /// Forgets an attempt, and returns its connection; nil if it is not under way.
    private func takeAttempt(_ correlation: UInt64) -> NodeLink? {
        let slot = CallTable.slot(of: correlation)
        guard slot < attempts.count, attempts[slot]?.correlation == correlation else { return nil }
        return attempts[slot].take()?.link
    }

    private func takeAttempts(on link: NodeLink) -> [UInt64] {
        attempts.indices.compactMap { attempts[$0]?.link === link ? attempts[$0].take()?.correlation : nil }
    }

    // MARK: The map

    private func refreshIfStale() {
        if let last = lastRefresh, clock.now - last < .milliseconds(50) { return }
        refresh()
    }

    /// Requests the map; a late answer is used as well.
    private func refresh() {
        lastRefresh = clock.now
        openRefreshes += 1
        calls.begin(.cluster(.shardMap), timeout: .seconds(5)) { [self] response in
            openRefreshes -= 1
            guard case .document(let body) = response, let new = try? JSON.decode(ClusterMap.self, from: body) else {
                return
            }
            adopt(new)
        }
    }

    private func adopt(_ new: ClusterMap) {
        guard !lineage.contains(new.node) else { return }
        if let newer = new.lineage, newer.count > lineage.count { lineage = newer }
        for link in links.values where link.isOpen && link.node.map(lineage.contains) == true {
            link.connection?.close()
        }
        map = new
        ownerLinks = [NodeLink?](repeating: nil, count: new.owners.count)
        kinds = [:]
        for kind in new.kinds { kinds[kind.name] = kind }
        addresses = [:]
        for member in new.members where member.status != .removed {
            addresses[member.id] = member.address.description
        }
        for owner in Set(new.owners).sorted() where owner != 0 {
            guard let link = addresses[NodeID(owner)].flatMap(link(for:)) else { continue }
            if let since = link.suspectedAt, clock.now - since > suspicionMax { link.suspectedAt = nil }
            dial(link)
        }
        for node in addresses.keys.sorted() where links.count < Self.linksMin { dial(addresses[node]!) }
        onFirstMap.take()?()
    }
}

extension Request {
    /// A node would close the connection for a frame over its limit, and other calls would lose their answers.
    @inline(__always)
    var sizeProblem: RequestFailure? {
        guard payloadBytes > Limits.payloadBytesMax else { return lengthProblem }
        return RequestFailure(
            .invalid, .tooLarge, "the request has \(payloadBytes) bytes; at most \(Limits.payloadBytesMax) fit")
    }

    var payloadBytes: Int {
        switch self {
        case .command(let command): command.payload.count
        case .query(let query): query.payload.count
        case .cluster(.directory(let body)): body.count
        case .cluster, .history, .shard: 0
        }
    }

    /// An upper bound of its encoded size.
    fileprivate var bytesMax: Int {
        switch self {
        case .command(let command): command.payload.count + command.entity.count + command.name.utf8.count + 16 << 10
        case .query(let query): query.payload.count + query.entity.count + query.name.utf8.count + 16 << 10
        case .cluster(.directory(let body)): body.count + 16 << 10
        case .cluster, .history, .shard: 16 << 10
        }
    }
}
