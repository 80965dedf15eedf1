// Members of inner modules' types that a product's API leads to. An application cannot name these types, so they may be
// renamed or moved.
import Holdfast

/// A value of the type that `function` takes.
private func argument<Value, Result>(of function: (Value, Duration) async throws -> Result) -> Value? { nil }

func compileSettings(_ configuration: NodeConfiguration) {
    let engine = configuration.engine
    settable(engine, ClosedRange<UInt32>.self, \.formats)
    settable(
        engine, \.clockInterval, \.workPause, \.workPauseMax, \.effectPause, \.effectPauseMax, \.backlogPatience,
        \.strandedAfter, \.comparisonInterval, \.comparisonPatience, to: .seconds(1))
    settable(
        engine, Int.self, \.waitingRequestsMax, \.waitingBytesMax, \.clientAnswerBytesMax, \.unreadEntriesMax,
        \.checkpointRowsPerBatch, \.shard.workMax)
}

func compileMessages() throws(Failure) -> [EncodedMessage] {
    try [Counter.Increment(by: 1).encodedMessage(as: .text), Counter.Balance().encodedMessage(as: .codable)]
}

func compileMeasurements(_ measurements: NodeMeasurements) {
    let (tally, work) = (measurements.engine.tally, measurements.engine.work[0])
    let _: [UInt64] = [tally.rerouted, tally.quarantined, tally.statesCompared, tally.statesDiffering, tally.trials]
    settable(work, String.self, \.kind, \.type)
    settable(work, Int.self, \.waiting, \.parked)
    settable(work, \.longest, to: .seconds(1))
    settable(measurements.transport, Int.self, \.acceptsPaused)
}

func compileKinds(_ node: Node) async {
    let kind = await node.runningKinds().first ?? .init(absent: "jar")
    let _: (UInt32, any Entity.Type) = (kind.version, kind.entity)
    let _: [Bool] = [
        kind.isSteady, kind.isAbsent, kind.isOwn(.init(revision: 1, state: [], version: 1, unapplied: [])),
    ]
    let _: [UInt8]? = kind.upgraded(.init(events: [], insteadOf: .init(revision: 1, state: [])))
    let unreadable = kind.unreadable(in: .init([], of: 1))!
    let _: ([UInt8], Int, String) = (unreadable.event, unreadable.offset, unreadable.reason)
}

func compileStatus(_ node: Node) async throws(Failure) {
    let status = try await node.status()
    let (member, program) = (status.members[0], status.programs![0])
    settable(status, Int64?.self, \.timersHeldBefore)
    settable(status, UInt32?.self, \.format)
    settable(member, Int64?.self, \.clockAhead)
    settable(member, Bool?.self, \.isDiskImpaired)
    settable(member, UInt32?.self, \.format)
    let _: (UInt32, String, UInt32) = (program.node.rawValue, program.kinds[0].kind, program.kinds[0].version)
    let _: Bool = try await node.entries(of: .directory, on: node.id, from: .zero, through: .zero)[0].hasDetails
    let _: String? = node.security?.authority.name
}

func compileDirectory(_ access: any ClusterAccess) async throws(Failure) {
    switch argument(of: access.change)! {
    case .found, .join, .started, .setStatus, .remove, .registerKind, .place, .reportConfigurations,
        .setDirectoryVoters, .move, .unpin, .releaseTimers:
        break
    case .finalizeFormat(floor: let format): let _: UInt32 = format
    case .pauseEffects(handler: let name), .resumeEffects(handler: let name): let _: String = name
    case .holdTimers(before: let time): let _: Int64 = time
    }

    var map = try await access.clusterMap()
    settable(map, [String]?.self, \.pausedEffects)
    do {
        map.members[0].address = try .init("no address")
    } catch {
        switch error.code {
        case .notFounded, .alreadyFounded, .malformedName, .malformedAddress, .nameTaken, .unknownNode, .unknownShard,
            .staleJournal, .otherFile, .removedNode, .lastNode, .notEmpty, .statusConflict, .tooManyNodes,
            .tooManyShards, .shardCountOutOfRange, .shardCountFixed, .replicationOutOfRange, .noNodeUp,
            .malformedPlacement, .formatHoldout, .unknownFormat:
            let _: any CaseIterable = error.code
        }
        switch error.code.remedy {
        case .request, .target, .cluster, .time: break
        }
    }
}

func compileRequest(_ access: any ClusterAccess) async {
    var request = argument(of: access.perform)!
    request = request.spoken(in: 2)!
    let _: (kind: String, entity: [UInt8])? = request.subject
    switch request {
    case .command(var command):
        command = .init(kind: "", entity: [], name: "", payload: [], request: nil, expectedRevision: 1, caller: "")
        let _: (UInt64?, String?, String?) = (command.expectedRevision, command.caller, command.request?.description)
    case .query(var query):
        query = .init(kind: "", entity: [], name: "", payload: [], consistency: .local, attempt: query.attempt)
        settable(query, ReadConsistency.self, \.consistency)
    case .history(let history): settable(history, ReadConsistency.self, \.consistency)
    case .cluster(.replica(let replica)):
        switch replica.question {
        case .standing, .entries, .digest, .checkpoint, .hold, .release: break
        case .remake(let entities): let _: [[UInt8]] = entities
        case .states(at: let index, after: let entity): let _: (UInt64, [UInt8]) = (index.rawValue, entity)
        }
    case .cluster, .shard: break
    }
    if case .failed(let error) = await access.perform(request, timeout: .zero) { settable(error, Int64?.self, \.place) }
}

func compileShardRequest(_ access: any ClusterAccess) {
    guard case .shard(var request) = argument(of: access.perform) else { return }
    request = .init(kind: "jar", shard: 0, topic: .code, consistency: .local)
    let _: (String, UInt32, ReadConsistency) = (request.kind, request.shard, request.consistency)
    switch request.topic {
    case .entities(var list):
        list = .init(after: [], prefix: [], condition: "", limit: type(of: list).limitMax)
        let _: ([UInt8], [UInt8], String, UInt32) = (list.after, list.prefix, list.condition, list.limit)
        let _: [Int] = [type(of: list).pageBytesMax, type(of: list).conditionBytesMax]
    case .events(var feed):
        feed = .init(start: .oldest, limit: type(of: feed).limitMax, types: feed.types as [String])
        let _: (UInt32, Int, Int) = (feed.limit, type(of: feed).pageBytesMax, type(of: feed).typesMax)
        switch feed.start {
        case .oldest, .end: break
        case .after(var last): last = .init(index: last.index, term: last.term, passed: last.passed as UInt32)
        }
    case .work(after: let number, isParkedOnly: let flag), .settle(work: let number, isDropped: let flag):
        let _: (UInt64, Bool) = (number, flag)
    case .traces(of: let bytes), .erase(_, traces: let bytes): let _: [UInt8] = bytes
    case .erasure(at: let index): let _: UInt64 = index.rawValue
    case .activate(version: let number, isDryRun: let flag): let _: (UInt32, Bool) = (number, flag)
    case .erasures(from: let number): let _: UInt64 = number
    case .code, .mark: break
    }
}
