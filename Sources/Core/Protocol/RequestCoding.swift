package import HoldfastEntities
public import HoldfastPrimitives

/// The encoding of requests and responses; see `docs/reference/wire-protocol.md`.
extension ByteWriter {
    mutating func write(_ consistency: ReadConsistency) { write(UInt8(consistency == .linearizable ? 0 : 1)) }

    private mutating func write(prefix parent: Traceparent) {
        write(UInt8(32))
        parent.write(to: &self)
    }

    public mutating func write(_ request: Request) {
        switch request {
        case .command(let command):
            if let parent = command.traceparent { write(prefix: parent) }
            if let index = command.firstSentAfter {
                write(UInt8(33))
                write(index.rawValue)
            }
            write(UInt8(command.caller != nil ? 11 : command.expectedRevision == nil ? 1 : 9))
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
            write(UInt8(query.attempt == .first ? 2 : 8))
            writeShort(query.kind)
            writeShort(query.entity)
            writeShort(query.name)
            writeLong(query.payload)
            write(query.consistency)
            if query.attempt != .first { write(query.attempt.rawValue) }
        case .cluster(.directory(let body)):
            write(UInt8(3))
            writeLong(body)
        case .cluster(.status): write(UInt8(4))
        case .cluster(.shardMap): write(UInt8(5))
        case .cluster(.openSession): write(UInt8(6))
        case .history(let history):
            write(UInt8(7))
            writeShort(history.kind)
            writeShort(history.entity)
            write(history.after)
            write(history.from.rawValue)
            write(history.limit)
            write(history.consistency)
        case .shard(let question):
            write(UInt8(10))
            write(question)
        case .cluster(.replica(let inquiry)):
            write(UInt8(16))
            write(inquiry)
        }
    }

    package mutating func write(_ request: RequestID?) {
        switch request {
        case nil: write(UInt8(0))
        case .session(let session):
            write(UInt8(1))
            write(session.client)
            write(session.opened)
            write(session.number)
            write(session.acknowledgedBelow)
        case .key(let key):
            write(UInt8(2))
            writeShort(key)
        }
    }

    public mutating func write(_ response: Response) {
        if response.isReplayed { write(UInt8(32)) }
        switch response {
        case .committed(let committed):
            write(UInt8(1))
            write(committed.group.rawValue)
            write(committed.shard)
            write(committed.index.rawValue)
            write(committed.term.rawValue)
            write(committed.revision)
            writeLong(committed.reply)
        case .answered(let answered):
            write(UInt8(2))
            write(answered.group.rawValue)
            write(answered.shard)
            write(answered.index.rawValue)
            write(answered.term.rawValue)
            write(answered.revision)
            writeLong(answered.value)
        case .refused(let refusal):
            write(UInt8(3))
            writeLong(refusal.json)
            writeLong(Array(refusal.message.utf8))
        case .failed(let failure):
            write(UInt8(failure.sessionEpoch == nil ? 4 : 6))
            write(failure.outcome.rawValue)
            writeShort(failure.failure.code.rawValue)
            writeLong(Array(failure.failure.message.utf8))
            write(failure.failure.retryAfterMilliseconds ?? -1)
            if let epoch = failure.sessionEpoch { write(epoch) }
        case .document(let body):
            write(UInt8(5))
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
        guard tag == 32 else { return try readRequest(tag: tag) }
        let parent = try Traceparent(from: &self)
        return try readRequest(tag: try read()).traced(by: parent)
    }

    private mutating func readRequest(tag: UInt8) throws(MalformedBytes) -> Request {
        switch tag {
        case 1: return .command(try readCommand())
        case 2:
            return .query(
                EntityQuery(
                    kind: try readShortString(), entity: try readShort(), name: try readShortString(),
                    payload: try readLong(limit: Self.fieldBytesMax), consistency: try readConsistency()))
        case 3: return .cluster(.directory(try readLong(limit: Self.fieldBytesMax)))
        case 4: return .cluster(.status)
        case 5: return .cluster(.shardMap)
        case 6: return .cluster(.openSession)
        case 7:
            return .history(
                EntityHistory(
                    kind: try readShortString(), entity: try readShort(), after: try read(),
                    from: LogIndex(try read()), limit: try read(), consistency: try readConsistency()))
        case 8:
            return .query(
                EntityQuery(
                    kind: try readShortString(), entity: try readShort(), name: try readShortString(),
                    payload: try readLong(limit: Self.fieldBytesMax), consistency: try readConsistency(),
                    attempt: try readAttempt()))
        case 9:
            var command = try readCommand()
            command.expectedRevision = try read()
            return .command(command)
        case 10: return .shard(try readShardQuestion())
        case 11:
            var command = try readCommand()
            command.caller = try readShortString()
            switch try read(UInt8.self) {
            case 0: break
            case 1: command.expectedRevision = try read()
            case let other: throw MalformedBytes("revision flag \(other) is not known")
            }
            return .command(command)
        case 16: return .cluster(.replica(try readInquiry()))
        case 33:
            let (index, next) = (try readIndex(), try read(UInt8.self))
            guard next != tag, case .command(var command) = try readRequest(tag: next) else {
                throw MalformedBytes("request \(next) cannot have been sent after an entry")
            }
            command.firstSentAfter = index
            return .command(command)
        case let other: throw MalformedBytes("request \(other) is not known")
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
        case 0: return nil
        case 1:
            return .session(
                SessionRequest(
                    client: try read(), opened: try read(), number: try read(), acknowledgedBelow: try read()))
        case 2: return .key(try readShort())
        case let other: throw MalformedBytes("request id \(other) is not known")
        }
    }

    public mutating func readResponse() throws(MalformedBytes) -> Response {
        let tag = try read(UInt8.self)
        return tag == 32 ? try readResponse(tag: try read()).replayed(true) : try readResponse(tag: tag)
    }

    private mutating func readResponse(tag: UInt8) throws(MalformedBytes) -> Response {
        switch tag {
        case 1:
            return .committed(
                Committed(
                    group: GroupID(try read()), shard: try read(), index: LogIndex(try read()),
                    term: Term(try read()), revision: try read(), reply: try readLong(limit: Self.fieldBytesMax)))
        case 2:
            return .answered(
                Answered(
                    group: GroupID(try read()), shard: try read(), index: LogIndex(try read()),
                    term: Term(try read()), revision: try read(), value: try readLong(limit: Self.fieldBytesMax)))
        case 3:
            return .refused(Refused(json: try readLong(limit: Self.fieldBytesMax), message: try readText()))
        case 4, 6:
            let value: UInt8 = try read()
            guard let outcome = RequestFailure.Outcome(rawValue: value) else {
                throw MalformedBytes("outcome \(value) is not known")
            }
            let code = Failure.Code(try readShortString())
            let message = try readText()
            let retryAfter: Int64 = try read()
            var failure = RequestFailure(
                outcome, code, message, retryAfterMilliseconds: retryAfter < 0 ? nil : retryAfter)
            if tag == 6 { failure.sessionEpoch = try read() }
            return .failed(failure)
        case 5: return .document(try readLong(limit: Self.fieldBytesMax))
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
                switch question.topic {
                case .entities(let selection):
                    [selection.after.count, selection.prefix.count, selection.condition.utf8.count]
                case .events(let selection): selection.types.map(\.utf8.count)
                case .traces(let entity), .erase(let entity, _): [entity.count]
                case .work, .settle, .code, .erasure, .activate, .erasures, .mark: []
                }
            return max(question.kind.utf8.count, texts.max() ?? 0)
        case .cluster: return 0
        }
    }
}

extension Request {
    /// The request without what this version of the wire protocol lacks; nil if the version is not supported, or
    /// the request would then mean something else.
    public func spoken(in version: UInt16) -> Request? {
        guard version < FormatVersion.fourth else { return self }
        guard version >= FormatVersion.oldest else { return nil }
        if case .command(let command) = self, command.firstSentAfter != nil { return nil }
        if case .cluster(.replica(var inquiry)) = self {
            inquiry.includesOrder = false
            return .cluster(.replica(inquiry))
        }
        guard case .shard(var question) = self else { return version < FormatVersion.third ? traced(by: nil) : self }
        guard question.keyWindow == nil else { return nil }
        question.requestKey = nil
        if version < FormatVersion.third { question.workFilter = nil }
        return .shard(question)
    }
}

extension Response {
    /// The response without what this version of the wire protocol lacks.
    /// - Parameter version: asked for only if it matters.
    @inline(__always)
    package func spoken(in version: @autoclosure () -> UInt16?) -> Response {
        isReplayed && version() ?? 0 < FormatVersion.fourth ? replayed(false) : self
    }
}
