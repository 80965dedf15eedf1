// Members of inner modules' types that a product's API leads to. An application cannot name these types, so they may be
// renamed or moved. Enums that gained cases in 0.2.0 have their exhaustive switches in API020, as has the JSON reader.
import Holdfast
import HoldfastTesting

func compileSettings(_ configuration: NodeConfiguration) {
    let engine = configuration.engine
    settable(configuration, \.engine, to: .init())
    settable(
        engine, \.tickInterval, \.pulseInterval, \.peerTimeout, \.pauseLimit, \.diskPatience, \.impairmentInterval,
        \.requestTimeout, \.reportInterval, \.fullReportInterval, \.planInterval, \.checkpointInterval,
        \.commitFlushInterval, \.checkpointPatience, to: .seconds(1))
    settable(
        engine, Int.self, \.pendingRequestsMax, \.pendingBytesMax, \.checkpointEntries, \.checkpointEntities,
        \.checkpointBytes, \.checkpointLoadsMax, \.catchUpBytesMax, \.checkpointPieceBytes, \.checkpointWindowBytes,
        \.frameBytesMax)
    settable(engine, Int?.self, \.retainedEntries)

    settable(engine, \.raft, to: .init())
    settable(engine.raft, \.heartbeatInterval, \.electionTimeout, \.hintedElectionDelay, to: .milliseconds(1))
    settable(
        engine.raft, Int.self, \.appendEntriesMax, \.appendBytesMax, \.inFlightBytesMax, \.inFlightMessagesMax,
        \.windowBytesMax, \.uncommittedBytesMax, \.promotionLagMax)

    settable(engine, \.shard, to: .init())
    settable(engine.shard, \.keysRememberedFor, to: .init(nanoseconds: 1))
    settable(
        engine.shard, Int.self, \.sessionsMax, \.sessionBytesMax, \.sessionRepliesMax, \.sessionReplyBytesMax,
        \.keysRememberedMin, \.keysPerBucket, \.keysMax, \.cachedKeysMax, \.cleanEntitiesMax, \.cleanBytesMax)

    settable(engine, \.plan, to: .init())
    settable(engine.plan, \.aliveWithin, \.downAfter, \.replaceAfter, \.steadyAfter, \.orderPatience, to: .zero)
    settable(engine.plan, Int.self, \.placementsMax, \.ordersMax, \.copiesMax, \.copiesPerNodeMax, \.transfersMax)
    let _: [any Hashable & Sendable] = [engine.raft, engine.shard, engine.plan, engine.tickInterval]
}

func compileValues(_ node: Node, _ receipt: Receipt<Done>) async throws {
    let map = try await node.clusterMap()
    let (index, term, group) = (receipt.index, receipt.term, map.kinds[0].firstGroup)
    _ = [index, index.next, index.previous, .zero, .init(rawValue: 1)]
    _ = [term, term.next, .zero, .init(rawValue: 1)]
    _ = [node.id, .init(1), .init(rawValue: 1)]
    _ = [group, .directory, .init(1), .init(rawValue: 1)]
    _ = [map.cluster, .zero, .random(), .init(high: 1, low: 2)]
    _ = type(of: map.cluster).init("text")?.description
    let _: [UInt32] = [node.id.rawValue, group.rawValue]
    let _: [UInt64] = [map.cluster.high, map.cluster.low]
    let _: [any Codable & Hashable & Comparable & CustomStringConvertible] = [index, term, node.id, group, map.cluster]

    _ = Workload<Lamp> { random in
        random = .init(seed: random.next())
        _ = type(of: map.cluster).init(using: &random)
        let span = random.span(in: .zero ..< .seconds(1))
        let _: [Int64] = [span.nanoseconds, span.milliseconds]
        let _: String = span.description
        return Lamp.Light()
    } invariant: { _ in
        true
    }
}

func compileMeasurements(_ measurements: NodeMeasurements) {
    let (engine, tally) = (measurements.engine, measurements.engine.tally)
    settable(
        engine, Int.self, \.replicas, \.led, \.pending, \.uncommitted, \.loading, \.ownerless, \.forwarding,
        \.peersConnected)
    settable(engine, Bool.self, \.isDiskImpaired)
    settable(engine.lag[0], \.node, to: measurements.node)
    settable(engine.lag[0], UInt64.self, \.total, \.largest)
    settable(tally.kinds[0], String.self, \.kind)
    settable(tally.kinds[0], UInt64.self, \.committed, \.refused, \.unchanged, \.repeated, \.rejected, \.reads)
    let _: [UInt64] = [
        tally.notCommitted, tally.unknown, tally.invalid, tally.overloaded, tally.forwarded, tally.leadershipsGained,
        tally.leadershipsLost,
    ]
    settable(measurements, \.transport, to: .init())
    settable(
        measurements.transport, Int.self, \.framesReceived, \.framesSent, \.bytesReceived, \.bytesSent,
        \.connectionsAccepted, \.dialsFailed, \.violations, \.rejections, \.timeouts, \.refusedFull, \.slowClients)

    var histogram = measurements.journalLatency
    histogram.record(1)
    _ = [histogram, tally.commitLatency, tally.batchOperations, .latencies, .sizes, .init(lowest: 1, buckets: 2)]
    let _: (Int, [UInt64], UInt64?) = (histogram.lowest, histogram.counts, histogram.bound(of: 0))
    let _: [UInt64] = [histogram.sum, histogram.count]
}

func compileKinds(_ node: Node) async {
    let kind = await node.runningKinds().first ?? .init(Lamp.self)
    let _: (String, [String], [String]) = (kind.name, kind.commands, kind.queries)
    let _: Int? = type(of: kind).count(ofEvents: [])
}

func compileSecurity(_ node: Node) {
    var security = node.security!
    let certificate = security.certificate
    let _: [String] = [security.caFile, security.certificateFile, security.keyFile]
    let _: ([String], Bool) = (certificate.hosts, certificate.names(host: "localhost"))
    settable(certificate, Int64.self, \.notValidBefore, \.notValidAfter)
    _ = security.secureHTTP(_:logger:)
    do {
        security = try .init(caFile: "ca.pem", certificateFile: "node.pem", keyFile: "node.key")
        let _: [Bool] = try [security.reload(), security.reload(isForced: true)]
    } catch {
        let rejection = error.rejection ?? .init(.init(rawValue: 1), error.message)
        let _: (UInt16, String) = (rejection.code.rawValue, rejection.message)
        _ = try? [error, .portInUse(.init(host: "localhost", port: 1)), .portInUse(.init(parsing: "localhost:1"))]
        _ = [
            error.code, .portInUse, .portForbidden, .addressUnavailable, .unknownHost, .cannotListen, .invalidAddress,
            .cannotConnect, .timedOut, .rejected, .protocolViolation, .lost, .tooSlow, .certificates, .untrusted,
            .closed,
        ]
        _ = [
            rejection.code, .version, .otherCluster, .otherNode, .staleStart, .notMember, .notReady, .overloaded,
            .malformed, .otherFile, .untrusted,
        ]
    }
}

func compileMap(_ access: any ClusterAccess) async throws(Failure) {
    let map = try await access.clusterMap(timeout: .zero)
    var (member, kind) = (map.members[0], map.kinds[0])
    let _: (UInt64, [UInt32], any Codable & Sendable) = (map.directoryIndex, map.owners, map)
    member = .init(
        id: member.id, name: member.name as String, address: member.address, file: member.file,
        startCounter: member.startCounter as UInt64, process: member.process, status: member.status)
    kind = .init(name: kind.name as String, shards: 1, replication: 1, firstGroup: kind.group(of: []))
    let _: [Int] = [kind.shards, kind.replication, kind.shard(of: [])]
    let _: [any Codable & Hashable] = [member, kind, member.address]
    switch member.status {
    case .joining, .up, .leaving, .down, .removed: let _: [String] = type(of: member.status).allCases.map(\.rawValue)
    }
    do {
        member.address = try .init(member.address.description)
        member.address = try .init(host: member.address.host as String, port: member.address.port as Int)
    } catch {
        _ = [error, .init(error.code, error.message)]
        let _: String = error.code.rawValue
        _ = [
            error.code, .notFounded, .alreadyFounded, .malformedName, .malformedAddress, .nameTaken, .unknownNode,
            .unknownShard, .staleJournal, .otherFile, .removedNode, .lastNode, .notEmpty, .statusConflict,
            .tooManyNodes, .tooManyShards, .shardCountOutOfRange, .shardCountFixed, .replicationOutOfRange, .noNodeUp,
            .malformedPlacement,
        ]
    }
}

func compileChanges(_ access: any ClusterAccess) async throws(Failure) {
    let map = try await access.change(.unpin(group: .directory), timeout: .zero)
    let (node, id, address) = (map.node, map.cluster, map.members[0].address)
    _ = try await access.change(.found(cluster: id, file: id, name: "", address: address, startCounter: 1, process: id))
    _ = try await access.change(.join(file: id, name: "", address: address, startCounter: 1, process: id))
    _ = try await access.change(.started(node: node, file: id, startCounter: 1, process: id, address: address))
    _ = try await access.change(.setStatus(node: node, status: .leaving))
    _ = try await access.change(.remove(node: node))
    _ = try await access.change(.registerKind(name: "lamp", shards: 1, replication: nil))
    _ = try await access.change(.setDirectoryVoters(voters: [node]))
    _ = try await access.change(.move(group: .directory, node: node))
    _ = try await access.change(
        .place(placements: [.init(group: .directory, replicas: [node], preferredLeader: nil, pinnedLeader: nil)]))
    _ = try await access.change(
        .reportConfigurations(configurations: [.init(group: .directory, index: .zero, voters: [node], learners: [])]))
}

func compileStatus(_ access: any ClusterAccess) async throws(Failure) {
    let status = try await access.status(timeout: .zero)
    let (member, shard) = (status.members[0], status.shards[0])
    let _: [any Codable & Sendable] = [status, member, shard]
    let _: [Bool] = [status.isSettled, member.isReachable, member.status == .up]
    let _: [String] = [status.cluster.description, member.name, member.address, shard.shard]
    let _: [Int] = [member.owned, member.replicas, shard.copies]
    let _: (UInt64?, UInt64?, UInt64) = (shard.term?.rawValue, shard.commit?.rawValue, shard.behind[0].entries)
    settable(shard, \.group, to: .directory)
    settable(shard, \.voters, \.learners, \.wanted, to: [status.coordinator, member.node, shard.behind[0].node])
    settable(shard, \.owner, to: nil)
}

func compileReplicas(_ node: Node) async throws(Failure) {
    var log = try await node.standing(of: .directory, on: node.id, timeout: .zero)
    log = .init(term: log.term, isLeader: log.isLeader as Bool, first: log.first, committed: log.committed)
    var digest = try await node.digest(of: .directory, on: node.id, from: .zero, through: .zero, timeout: .zero)
    digest = .init(index: digest.index, checksum: digest.checksum, bytes: digest.bytes as Int, damage: digest.damage)
    var end = try await node.hold(.directory, on: node.id, cut: 1, milliseconds: 1, timeout: .zero)
    end = try await node.release(.directory, on: node.id, cut: 1, timeout: .zero)
    end = .init(index: end.index, term: end.term, checksum: end.checksum as UInt64)
    let _: [any Codable & Hashable & Sendable] = [log, digest, end]

    var entry = try await node.entries(of: .directory, on: node.id, from: .zero, through: .zero, timeout: .zero)[0]
    entry = .init(term: entry.term, index: entry.index, type: entry.type, payload: entry.payload, checksum: 0)
    entry = .init(following: entry.checksum as UInt64, term: .zero, index: .zero, type: .empty, payload: [])
    switch entry.type {
    case .empty, .configuration, .record: let _: (UInt8, Bool) = (entry.type.rawValue, entry.follows(0))
    }

    let checkpoint = try await node.checkpoint(of: .directory, on: node.id, timeout: .zero)
    var (point, group) = (checkpoint.point, checkpoint.point.configuration)
    point = .init(index: point.index, term: point.term, checksum: point.checksum as UInt64, configuration: .none)
    point = .origin(.init(voters: group.voters, learners: group.learners))
    let _: (Int, Bool, [UInt8]) = (group.majority, group.contains(group.members[0]), group.encoded())
    do { group = try .init(decoding: checkpoint.bytes) } catch { _ = [error, .init(error.reason as String)] }
}

func compileRequest(_ request: Cluster.Input) {
    switch request {
    case .command(var command):
        settable(command, String.self, \.kind, \.name)
        settable(command, [UInt8].self, \.entity, \.payload)
        switch command.attempt {
        case .first, .again, .afterLoss:
            command = .init(kind: "", entity: [], name: "", payload: [], request: nil, attempt: command.attempt)
        }
        switch command.request ?? .session(.init(client: 1, opened: 1, number: 1, acknowledgedBelow: 1)) {
        case .key(let key): let _: [UInt8] = key
        case .session(let session):
            settable(session, UInt64.self, \.client, \.number, \.acknowledgedBelow)
            settable(session, Int64.self, \.opened)
        }
    case .query(var query):
        query = .init(kind: "", entity: [], name: "", payload: [], consistency: query.consistency)
        settable(query, String.self, \.kind, \.name)
        settable(query, [UInt8].self, \.entity, \.payload)
    case .history(var history):
        history = .init(kind: "", entity: [], after: 0, from: history.from, limit: 1, consistency: history.consistency)
        let _: (String, [UInt8], UInt64, UInt32) = (history.kind, history.entity, history.after, history.limit)
        let _: (UInt32, Int) = (type(of: history).limitMax, type(of: history).pageBytesMax)
    case .cluster(let request):
        switch request {
        case .status, .shardMap, .openSession: break
        case .directory(let command): let _: [UInt8] = command
        case .replica(var replica):
            replica = .init(node: replica.node, group: replica.group, question: .standing)
            let limits = type(of: replica)
            let _: (UInt32, Int, Int) = (limits.holdMillisecondsMax, limits.pageBytes, limits.digestBytes)
            _ = [
                replica.question, .entries(from: .zero, through: .zero), .digest(from: .zero, through: .zero),
                .checkpoint(offset: 0), .hold(cut: 1, milliseconds: 1), .release(cut: 1),
            ]
        }
    default: let _: any Hashable & Sendable = request
    }
}

func compileResponse(_ response: Cluster.Output) -> any Hashable & Sendable {
    switch response {
    case .committed(var result):
        result = .init(group: result.group, shard: 0, index: result.index, term: result.term, revision: 0, reply: [])
        let _: (UInt32, UInt64, [UInt8]) = (result.shard, result.revision, result.reply)
    case .answered(var result):
        result = .init(group: result.group, shard: 0, index: result.index, term: result.term, revision: 0, value: [])
        let _: (UInt32, UInt64, [UInt8]) = (result.shard, result.revision, result.value)
    case .refused(var refusal): refusal = .init(json: refusal.json as [UInt8], message: refusal.message as String)
    case .failed(var error):
        error = .init(.unknown, .timedOut, "late", retryAfterMilliseconds: 1)
        switch error.outcome {
        case .notCommitted, .unknown, .invalid: error = .init(error.outcome, error.failure as Failure)
        }
    case .document(let json): let _: [UInt8] = json
    }
    return response
}
