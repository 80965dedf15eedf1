internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft

/// The first byte of a Raft message.
private enum RaftTag {
    static let voteRequest: UInt8 = 1
    static let voteResponse: UInt8 = 2
    static let append: UInt8 = 3
    static let appendMatching: UInt8 = 4
    static let appendDiverging: UInt8 = 5
    static let heartbeat: UInt8 = 6
    static let heartbeatResponse: UInt8 = 7
    static let snapshot: UInt8 = 8
    static let timeoutNow: UInt8 = 9
}

/// The encoding of Raft messages; see `docs/reference/wire-protocol.md`.
extension ByteWriter {
    mutating func write(_ message: Message) {
        switch message {
        case .voteRequest(let request):
            write(RaftTag.voteRequest)
            write(request.term.rawValue)
            write(request.lastIndex.rawValue)
            write(request.lastTerm.rawValue)
            write(UInt8((request.isPreVote ? 1 : 0) | (request.isTransfer ? 2 : 0)))
        case .voteResponse(let response):
            write(RaftTag.voteResponse)
            write(response.term.rawValue)
            write(UInt8((response.isGranted ? 1 : 0) | (response.isPreVote ? 2 : 0)))
        case .append(let request):
            write(RaftTag.append)
            write(request.term.rawValue)
            write(request.previousIndex.rawValue)
            write(request.previousTerm.rawValue)
            write(request.commit.rawValue)
            write(request.round)
            write(UInt32(request.entries.count))
            for entry in request.entries { write(entry) }
        case .appendResponse(let response): write(response)
        case .heartbeat(let heartbeat):
            write(RaftTag.heartbeat)
            write(heartbeat.term.rawValue)
            write(heartbeat.commit.rawValue)
            write(heartbeat.round)
            write(heartbeat.isQuiescent)
        case .heartbeatResponse(let response):
            write(RaftTag.heartbeatResponse)
            write(response.term.rawValue)
            write(response.round)
        case .snapshot(let offer):
            write(RaftTag.snapshot)
            write(offer.term.rawValue)
            write(offer.snapshot)
        case .timeoutNow(let term):
            write(RaftTag.timeoutNow)
            write(term.rawValue)
        }
    }

    private mutating func write(_ response: AppendResponse) {
        switch response.result {
        case .matching(let index):
            write(RaftTag.appendMatching)
            write(response.term.rawValue)
            write(response.round)
            write(index.rawValue)
        case .diverging(let probe, let probeTerm, let previousIndex):
            write(RaftTag.appendDiverging)
            write(response.term.rawValue)
            write(response.round)
            write(probe.rawValue)
            write(probeTerm.rawValue)
            write(previousIndex.rawValue)
        }
    }

    /// The index is not written: entries of one message are contiguous.
    mutating func write(_ entry: Entry) {
        write(entry.term.rawValue)
        write(entry.type.rawValue)
        write(entry.checksum)
        writeLong(entry.payload)
    }

    mutating func write(_ point: SnapshotPoint) {
        write(point.index.rawValue)
        write(point.term.rawValue)
        write(point.checksum)
        write(point.configuration)
    }

    mutating func write(_ configuration: Configuration) {
        write(UInt16(configuration.voters.count))
        write(UInt16(configuration.learners.count))
        for node in configuration.members { write(node.rawValue) }
    }
}

extension ByteReader {
    /// Entries of one append message; more is damage or malice.
    private static var entriesMax: UInt32 { 65_536 }

    mutating func readMessage() throws(MalformedBytes) -> Message {
        switch try read(UInt8.self) {
        case RaftTag.voteRequest:
            let term = try readTerm()
            let lastIndex = try readIndex()
            let lastTerm = try readTerm()
            let flags: UInt8 = try read()
            return .voteRequest(
                VoteRequest(
                    term: term, lastIndex: lastIndex, lastTerm: lastTerm, isPreVote: flags & 1 != 0,
                    isTransfer: flags & 2 != 0))
        case RaftTag.voteResponse:
            let term = try readTerm()
            let flags: UInt8 = try read()
            return .voteResponse(VoteResponse(term: term, isGranted: flags & 1 != 0, isPreVote: flags & 2 != 0))
        case RaftTag.append: return .append(try readAppend())
        case RaftTag.appendMatching:
            let term = try readTerm()
            let round = try read(UInt64.self)
            return .appendResponse(AppendResponse(term: term, result: .matching(try readIndex()), round: round))
        case RaftTag.appendDiverging:
            let term = try readTerm()
            let round = try read(UInt64.self)
            let result = AppendResponse.Result.diverging(
                probe: try readIndex(), probeTerm: try readTerm(), previousIndex: try readIndex())
            return .appendResponse(AppendResponse(term: term, result: result, round: round))
        case RaftTag.heartbeat:
            return .heartbeat(
                Heartbeat(
                    term: try readTerm(), commit: try readIndex(), round: try read(),
                    isQuiescent: try readBool()))
        case RaftTag.heartbeatResponse:
            return .heartbeatResponse(HeartbeatResponse(term: try readTerm(), round: try read()))
        case RaftTag.snapshot: return .snapshot(SnapshotOffer(term: try readTerm(), snapshot: try readSnapshotPoint()))
        case RaftTag.timeoutNow: return .timeoutNow(term: try readTerm())
        case let other: throw MalformedBytes("message \(other) is not known")
        }
    }

    private mutating func readAppend() throws(MalformedBytes) -> AppendRequest {
        let term = try readTerm()
        let previousIndex = try readIndex()
        let previousTerm = try readTerm()
        let commit = try readIndex()
        let round = try read(UInt64.self)
        let count = try read(UInt32.self)
        guard count <= Self.entriesMax else { throw MalformedBytes("\(count) entries in one message") }
        guard previousIndex.rawValue < UInt64(Int64.max) - UInt64(count) else {
            throw MalformedBytes("index \(previousIndex) is out of range")
        }
        var entries: [Entry] = []
        entries.reserveCapacity(Int(min(count, 4_096)))
        for offset in 0..<Int(count) { entries.append(try readEntry(at: previousIndex + (offset + 1))) }
        return AppendRequest(
            term: term, previousIndex: previousIndex, previousTerm: previousTerm, entries: entries, commit: commit,
            round: round)
    }

    mutating func readEntry(at index: LogIndex) throws(MalformedBytes) -> Entry {
        let term = try readTerm()
        let rawType: UInt8 = try read()
        guard let type = EntryType(rawValue: rawType) else {
            throw MalformedBytes("entry type \(rawType) is not known")
        }
        let checksum: UInt64 = try read()
        return Entry(
            term: term, index: index, type: type, payload: try readLong(limit: Self.fieldBytesMax), checksum: checksum)
    }

    mutating func readSnapshotPoint() throws(MalformedBytes) -> SnapshotPoint {
        SnapshotPoint(
            index: try readIndex(), term: try readTerm(), checksum: try read(),
            configuration: try readConfiguration())
    }

    mutating func readConfiguration() throws(MalformedBytes) -> Configuration {
        let voterCount = Int(try read(UInt16.self))
        let learnerCount = Int(try read(UInt16.self))
        var members: [NodeID] = []
        for _ in 0..<voterCount + learnerCount { members.append(NodeID(try read())) }
        guard Set(members).count == members.count else { throw MalformedBytes("a node is in a configuration twice") }
        return Configuration(
            voters: Array(members.prefix(voterCount)), learners: Array(members.dropFirst(voterCount)))
    }
}
