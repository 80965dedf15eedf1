package import HoldfastEntities
public import HoldfastPrimitives

/// The first byte of a request. Constants, as an enum with raw values would be translated for every command.
private enum RequestTag {
    static let command: UInt8 = 1
    static let query: UInt8 = 2
    static let directory: UInt8 = 3
    static let status: UInt8 = 4
    static let shardMap: UInt8 = 5
    static let history: UInt8 = 7
    static let retriedQuery: UInt8 = 8
    static let commandAtRevision: UInt8 = 9
    static let shard: UInt8 = 10
    static let commandWithCaller: UInt8 = 11
    static let replica: UInt8 = 16
    /// Precedes another request.
    static let traced: UInt8 = 32
    /// Precedes a command.
    static let firstSentAfter: UInt8 = 33
    /// In place of `traced`.
    static let tracedWithState: UInt8 = 34
    /// These precede a command, in this order and after `firstSentAfter`.
    static let previousMessage: UInt8 = 35
    static let uncheckedTargets: UInt8 = 36
    /// Directly precedes a command or a query.
    static let atomic: UInt8 = 37
}

/// The first byte of a request id.
private enum RequestIDTag {
    static let none: UInt8 = 0
    static let session: UInt8 = 1
    static let key: UInt8 = 2
}

/// The first byte of a response.
private enum ResponseTag {
    static let committed: UInt8 = 1
    static let answered: UInt8 = 2
    static let refused: UInt8 = 3
    static let failed: UInt8 = 4
    static let document: UInt8 = 5
    static let failedWithSessionEpoch: UInt8 = 6
    /// In place of `answered`.
    static let state: UInt8 = 7
    /// In place of `failed`.
    static let cannotCommit: UInt8 = 8
    static let failedWithResumeAfter: UInt8 = 9
    /// Precedes another response.
    static let replayed: UInt8 = 32
    /// Precedes another response, after `replayed`. From version 10 on.
    static let expiring: UInt8 = 33
}

/// The encoding of requests and responses; see `docs/reference/wire-protocol.md`.
extension ByteWriter {
    mutating func write(_ consistency: ReadConsistency) { write(UInt8(consistency == .linearizable ? 0 : 1)) }

    private mutating func write(prefix parent: Traceparent) {
        write(parent.state == nil ? RequestTag.traced : RequestTag.tracedWithState)
        parent.write(to: &self)
        if let state = parent.state { writeShort(state) }
    }

    public mutating func write(_ request: Request) {
        switch request {
        case .command(let command):
            if let parent = command.traceparent { write(prefix: parent) }
            if let index = command.firstSentAfter {
                write(RequestTag.firstSentAfter)
                write(index.rawValue)
            }
            if let number = command.previousMessage {
                write(RequestTag.previousMessage)
                write(number)
            }
            if command.hasUncheckedTargets { write(RequestTag.uncheckedTargets) }
            if command.isAtomic { write(RequestTag.atomic) }
            write(
                command.caller != nil
                    ? RequestTag.commandWithCaller
                    : command.expectedRevision == nil ? RequestTag.command : RequestTag.commandAtRevision)
            writeShort(command.kind)
            writeShort(command.entity)
            writeShort(command.name)
            writeLong(command.payload)
            write(command.request)
            write(command.attempt.rawValue)
            if let caller = command.caller {
                writeShort(caller)
                write(UInt8(command.expectedRevision == nil ? 0 : 1))
            }
            if let revision = command.expectedRevision { write(revision) }
        case .query(let query):
            if let parent = query.traceparent { write(prefix: parent) }
            if query.isAtomic { write(RequestTag.atomic) }
            write(query.attempt == .first ? RequestTag.query : RequestTag.retriedQuery)
            writeShort(query.kind)
            writeShort(query.entity)
            writeShort(query.name)
            writeLong(query.payload)
            write(query.consistency)
            if query.attempt != .first { write(query.attempt.rawValue) }
        case .cluster(.directory(let body)):
            write(RequestTag.directory)
            writeLong(body)
        case .cluster(.status): write(RequestTag.status)
        case .cluster(.shardMap): write(RequestTag.shardMap)
        case .history(let history):
            write(RequestTag.history)
            writeShort(history.kind)
            writeShort(history.entity)
            write(history.after)
            write(history.from.rawValue)
            write(history.limit)
            write(history.consistency)
        case .shard(let question):
            write(RequestTag.shard)
            write(question)
        case .cluster(.replica(let inquiry)):
            write(RequestTag.replica)
            write(inquiry)
        }
    }

    package mutating func write(_ request: RequestID?) {
        switch request {
        case nil: write(RequestIDTag.none)
        case .session(let session):
            write(RequestIDTag.session)
            write(session.client)
            write(session.opened)
            write(session.number)
            write(session.acknowledgedBelow)
        case .key(let key):
            write(RequestIDTag.key)
            writeShort(key)
        }
    }

    public mutating func write(_ response: Response) {
        if response.isReplayed { write(ResponseTag.replayed) }
        if response.expiresIn > 0 {
            write(ResponseTag.expiring)
            write(response.expiresIn)
        }
        switch response {
        case .committed(let committed):
            write(ResponseTag.committed)
            write(committed.group.rawValue)
            write(committed.shard)
            write(committed.index.rawValue)
            write(committed.term.rawValue)
            write(committed.revision)
            writeLong(committed.reply)
        case .answered(let answered):
            write(answered.stateVersion.number == nil ? ResponseTag.answered : ResponseTag.state)
            write(answered.group.rawValue)
            write(answered.shard)
            write(answered.index.rawValue)
            write(answered.term.rawValue)
            write(answered.revision)
            writeLong(answered.value)
            if let version = answered.stateVersion.number { write(version) }
        case .refused(let refusal):
            write(ResponseTag.refused)
            writeLong(refusal.json)
            writeLong(Array(refusal.message.utf8))
        case .failed(let failure):
            let plain = failure.cannotCommit ? ResponseTag.cannotCommit : ResponseTag.failed
            let other = failure.failure.resumeAfter == nil ? plain : ResponseTag.failedWithResumeAfter
            write(failure.sessionEpoch == nil ? other : ResponseTag.failedWithSessionEpoch)
            write(failure.outcome.rawValue)
            writeShort(failure.failure.code.rawValue)
            writeLong(Array(failure.failure.message.utf8))
            write(failure.failure.retryAfterMilliseconds ?? -1)
            if let sessionEpoch = failure.sessionEpoch {
                write(sessionEpoch)
            } else if let revision = failure.failure.resumeAfter {
                write(revision)
            }
        case .document(let body):
            write(ResponseTag.document)
            writeLong(body)
        }
    }
}

extension ByteReader {
    /// Indexes and terms are below this, so that the sum of two does not overflow.
    private static var numberLimit: UInt64 { 1 << 62 }

    package mutating func readIndex() throws(MalformedBytes) -> LogIndex {
        let value: UInt64 = try read()
        guard value < Self.numberLimit else { throw MalformedBytes("index \(value) is out of range") }
        return LogIndex(value)
    }

    package mutating func readTerm() throws(MalformedBytes) -> Term {
        let value: UInt64 = try read()
        guard value < Self.numberLimit else { throw MalformedBytes("term \(value) is out of range") }
        return Term(value)
    }

    /// Bytes of a field that holds a command, an event list, a reply or a document.
    package static var fieldBytesMax: Int { 4 * Limits.payloadBytesMax }

    public mutating func readRequest() throws(MalformedBytes) -> Request {
        let tag = try read(UInt8.self)
        guard tag == RequestTag.traced || tag == RequestTag.tracedWithState else { return try readRequest(tag: tag) }
        var parent = try Traceparent(from: &self)
        if tag == RequestTag.tracedWithState { parent = parent.with(state: try readShortString()) }
        return try readRequest(tag: try read()).traced(by: parent)
    }

    private mutating func readRequest(tag: UInt8) throws(MalformedBytes) -> Request {
        switch tag {
        case RequestTag.command: return .command(try readCommand())
        case RequestTag.query:
            return .query(
                EntityQuery(
                    kind: try readShortString(), entity: try readShort(), name: try readShortString(),
                    payload: try readLong(limit: Self.fieldBytesMax), consistency: try readConsistency()))
        case RequestTag.directory: return .cluster(.directory(try readLong(limit: Self.fieldBytesMax)))
        case RequestTag.status: return .cluster(.status)
        case RequestTag.shardMap: return .cluster(.shardMap)
        case RequestTag.history:
            return .history(
                EntityHistory(
                    kind: try readShortString(), entity: try readShort(), after: try read(),
                    from: LogIndex(try read()), limit: try read(), consistency: try readConsistency()))
        case RequestTag.retriedQuery:
            return .query(
                EntityQuery(
                    kind: try readShortString(), entity: try readShort(), name: try readShortString(),
                    payload: try readLong(limit: Self.fieldBytesMax), consistency: try readConsistency(),
                    attempt: try readAttempt()))
        case RequestTag.commandAtRevision:
            var command = try readCommand()
            command.expectedRevision = try read()
            return .command(command)
        case RequestTag.shard: return .shard(try readShardQuestion())
        case RequestTag.commandWithCaller:
            var command = try readCommand()
            command.caller = try readShortString()
            if try readBool() { command.expectedRevision = try read(UInt64.self) }
            return .command(command)
        case RequestTag.replica: return .cluster(.replica(try readInquiry()))
        case RequestTag.firstSentAfter:
            let index = try readIndex()
            return try readCommand(after: tag) { $0.firstSentAfter = index }
        case RequestTag.previousMessage:
            let number = try read(UInt64.self)
            return try readCommand(after: tag) { $0.previousMessage = number }
        case RequestTag.uncheckedTargets: return try readCommand(after: tag) { $0.hasUncheckedTargets = true }
        case RequestTag.atomic: return try readAtomicRequest()
        case let other: throw MalformedBytes("request \(other) is not known")
        }
    }

    /// Prefixes come in the order of their tags, which bounds the recursion.
    private mutating func readCommand(after prefix: UInt8, _ complete: (inout EntityCommand) -> Void)
        throws(MalformedBytes) -> Request
    {
        let tag = try read(UInt8.self)
        guard tag < RequestTag.traced || tag > prefix, case .command(var command) = try readRequest(tag: tag) else {
            throw MalformedBytes("request \(tag) cannot follow the prefix \(prefix)")
        }
        complete(&command)
        return .command(command)
    }

    private mutating func readAtomicRequest() throws(MalformedBytes) -> Request {
        let tag = try read(UInt8.self)
        switch tag < RequestTag.traced ? try readRequest(tag: tag) : nil {
        case .command(var command)?:
            command.isAtomic = true
            return .command(command)
        case .query(var query)? where query.consistency == .linearizable:
            query.isAtomic = true
            return .query(query)
        default: throw MalformedBytes("request \(tag) cannot be atomic")
        }
    }

    private mutating func readCommand() throws(MalformedBytes) -> EntityCommand {
        EntityCommand(
            kind: try readShortString(), entity: try readShort(), name: try readShortString(),
            payload: try readLong(limit: Self.fieldBytesMax), request: try readRequestID(), attempt: try readAttempt())
    }

    private mutating func readAttempt() throws(MalformedBytes) -> Attempt {
        let value = try read(UInt8.self)
        guard let attempt = Attempt(rawValue: value) else { throw MalformedBytes("attempt \(value) is not known") }
        return attempt
    }

    package mutating func readConsistency() throws(MalformedBytes) -> ReadConsistency {
        switch try read(UInt8.self) {
        case 0: return .linearizable
        case 1: return .local
        case let other: throw MalformedBytes("consistency \(other) is not known")
        }
    }

    package mutating func readRequestID() throws(MalformedBytes) -> RequestID? {
        switch try read(UInt8.self) {
        case RequestIDTag.none: return nil
        case RequestIDTag.session:
            return .session(
                SessionRequest(
                    client: try read(), opened: try read(), number: try read(), acknowledgedBelow: try read()))
        case RequestIDTag.key: return .key(try readShort())
        case let other: throw MalformedBytes("request id \(other) is not known")
        }
    }

    public mutating func readResponse() throws(MalformedBytes) -> Response {
        let tag = try read(UInt8.self)
        return tag == ResponseTag.replayed
            ? try readExpiringResponse(tag: try read()).replayed(true) : try readExpiringResponse(tag: tag)
    }

    @inline(__always)
    private mutating func readExpiringResponse(tag: UInt8) throws(MalformedBytes) -> Response {
        guard tag == ResponseTag.expiring else { return try readResponse(tag: tag) }
        let seconds = try read(UInt32.self)
        return try readResponse(tag: try read()).expiring(in: seconds)
    }

    private mutating func readResponse(tag: UInt8) throws(MalformedBytes) -> Response {
        switch tag {
        case ResponseTag.committed:
            return .committed(
                Committed(
                    group: GroupID(try read()), shard: try read(), index: LogIndex(try read()),
                    term: Term(try read()), revision: try read(), reply: try readLong(limit: Self.fieldBytesMax)))
        case ResponseTag.answered:
            return .answered(
                Answered(
                    group: GroupID(try read()), shard: try read(), index: LogIndex(try read()),
                    term: Term(try read()), revision: try read(), value: try readLong(limit: Self.fieldBytesMax)))
        case ResponseTag.state:
            return try readResponse(tag: ResponseTag.answered).withStateVersion(try read(UInt32.self))
        case ResponseTag.refused:
            return .refused(Refused(json: try readLong(limit: Self.fieldBytesMax), message: try readText()))
        case ResponseTag.failed, ResponseTag.failedWithSessionEpoch, ResponseTag.cannotCommit,
            ResponseTag.failedWithResumeAfter:
            let value: UInt8 = try read()
            guard let outcome = RequestFailure.Outcome(rawValue: value) else {
                throw MalformedBytes("outcome \(value) is not known")
            }
            let code = Failure.Code(try readShortString())
            let message = try readText()
            let retryAfter: Int64 = try read()
            var failure = RequestFailure(
                outcome, code, message, retryAfterMilliseconds: retryAfter < 0 ? nil : retryAfter)
            if tag == ResponseTag.failedWithSessionEpoch { failure.sessionEpoch = try read() }
            if tag == ResponseTag.failedWithResumeAfter { failure.failure.resumeAfter = try read() as UInt64 }
            failure.cannotCommit = tag == ResponseTag.cannotCommit
            return .failed(failure)
        case ResponseTag.document: return .document(try readLong(limit: Self.fieldBytesMax))
        case let other: throw MalformedBytes("response \(other) is not known")
        }
    }

    private mutating func readText() throws(MalformedBytes) -> String {
        String(decoding: try readLong(limit: Self.fieldBytesMax), as: UTF8.self)
    }
}

extension Request {
    /// Why the request cannot be encoded; nil if it can.
    ///
    /// Names, ids and conditions have a 16-bit length, and encoding a longer one traps. So check requests that contain
    /// text from outside.
    package var lengthProblem: RequestFailure? {
        let longest = longestText
        guard longest > Self.textBytesMax else { return nil }
        return RequestFailure(
            .invalid, .tooLarge,
            "a name, id or condition of the request has \(longest) bytes; at most \(Self.textBytesMax) fit, and nothing happened"
        )
    }

    /// Longer than any valid one: for shorter texts, the node has a better message.
    private static let textBytesMax = 4_096

    private var longestText: Int {
        switch self {
        case .command(let command):
            return max(command.kind.utf8.count, command.name.utf8.count, command.entity.count)
        case .query(let query): return max(query.kind.utf8.count, query.name.utf8.count, query.entity.count)
        case .history(let history): return max(history.kind.utf8.count, history.entity.count)
        case .shard(let question):
            let texts: [Int] =
                switch question.content {
                case .read(.entities(let selection)):
                    [selection.after.count, selection.prefix.count] + selection.expressions.map(\.utf8.count)
                case .read(.events(let selection)): selection.types.map(\.utf8.count)
                case .read(.traces(let entity)): [entity.count]
                case .read(.flow(let wait)): [wait.entity.utf8.count]
                case .operation(.erase(let request)): [request.entity.count]
                case .read, .operation: []
                }
            return max(question.kind.utf8.count, texts.max() ?? 0)
        case .cluster: return 0
        }
    }
}
