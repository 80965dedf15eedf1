internal import HoldfastEntities
public import HoldfastPrimitives
internal import HoldfastProtocol

/// A client's connection to this node, by a number that is not used again while the process runs.
public struct ClientID: RawRepresentable, Hashable, Sendable {
    public var rawValue: UInt64
    public init(rawValue: UInt64) { self.rawValue = rawValue }
    public init(_ value: UInt64) { self.rawValue = value }
}

/// Connected clients: who they are, and their answers of this turn.
struct Clients {
    /// The names in their certificates.
    private var names: [ClientID: String] = [:]
    /// The newest version of the wire protocol that each connected client speaks.
    private var versions: [ClientID: UInt16] = [:]
    /// In the order of each client's first answer.
    private var waiting: [(client: ClientID, answers: ClientAnswers)] = []
    private var positions: [ClientID: Int] = [:]

    mutating func connected(_ client: ClientID, name: String?, version: UInt16) {
        names[client] = name
        versions[client] = version
    }

    mutating func disconnected(_ client: ClientID) {
        names[client] = nil
        versions[client] = nil
        if let position = positions[client] { waiting[position].answers = ClientAnswers() }
    }

    func isConnected(_ client: ClientID) -> Bool { versions[client] != nil }

    func wireVersion(of client: ClientID) -> UInt16 { versions[client] ?? UInt16(FormatVersion.oldest) }

    func name(of client: ClientID) -> String? { names[client] }

    @inline(__always)
    mutating func answer(
        _ client: ClientID, _ correlation: UInt64, _ response: Response, mayChange: Bool, _ settings: EngineSettings
    ) {
        let position = position(of: client)
        let bytesMax = response.changesNothing(ifRequestMayChange: mayChange) ? settings.clientAnswerBytesMax : .max
        waiting[position].answers.write(
            correlation, response, frameBytesMax: settings.frameBytesMax, bytesMax: bytesMax)
    }

    private mutating func position(of client: ClientID) -> Int {
        if !waiting.isEmpty, waiting[waiting.count - 1].client == client { return waiting.count - 1 }
        if let position = positions[client] { return position }
        positions[client] = waiting.count
        waiting.append((client, ClientAnswers()))
        return waiting.count - 1
    }

    mutating func takeFrames(into frames: inout [EngineOutputs.ClientFrame]) {
        guard !waiting.isEmpty else { return }
        for (client, answers) in waiting {
            positions[client] = nil
            for frame in answers.frames { frames.append(EngineOutputs.ClientFrame(to: client, bytes: frame)) }
        }
        waiting.removeAll(keepingCapacity: true)
    }
}

/// One client's answers of one turn, split into frames.
///
/// The client decides how many there are and how long: a frame of 2 MiB can have 90,000 questions.
struct ClientAnswers {
    private var closed: [[UInt8]] = []
    private var closedBytes = 0
    private var writer = ByteWriter(reserving: 960)

    /// - Parameters:
    ///   - frameBytesMax: a frame is closed at this size.
    ///   - bytesMax: beyond it, the response is replaced by `overloaded`, which says that nothing happened.
    mutating func write(_ correlation: UInt64, _ response: Response, frameBytesMax: Int, bytesMax: Int) {
        writer.write(correlation)
        if closedBytes + writer.count + response.payloadBytes > bytesMax {
            writer.write(Response.failed(.overloaded))
        } else {
            writer.write(response)
        }
        if writer.count >= frameBytesMax {
            closed.append(writer.bytes)
            closedBytes += writer.count
            writer.removeAll()
        }
    }

    /// In order; each at most one answer longer than `frameBytesMax`.
    var frames: [[UInt8]] { writer.count > 0 ? closed + [writer.bytes] : closed }
}

extension Response {
    /// Bytes of the answer, without its envelope.
    var payloadBytes: Int {
        switch self {
        case .committed(let committed): committed.reply.count
        case .answered(let answered): answered.value.count
        case .refused(let refused): max(refused.json.count, refused.message.utf8.count)
        case .failed(let failure): failure.failure.message.utf8.count
        case .document(let json): json.count
        }
    }

    /// The response without what this version of the wire protocol lacks.
    /// - Parameter version: asked for only if it matters.
    @inline(__always)
    func spoken(in version: @autoclosure () -> UInt16) -> Response {
        guard case .failed(var failure) = self, failure.failure.resumeAfter != nil,
            version() < FormatVersion.resumeAfter
        else { return self }
        failure.failure.resumeAfter = nil
        return .failed(failure)
    }

    /// Whether the same request may be sent again safely.
    fileprivate func changesNothing(ifRequestMayChange mayChange: Bool) -> Bool {
        switch self {
        case .answered: true
        case .document: !mayChange
        case .committed, .refused, .failed: false
        }
    }
}

extension Request {
    /// Bytes of the request, without its envelope.
    var payloadBytes: Int {
        switch self {
        case .command(let command): command.payload.count + command.entity.count
        case .query(let query): query.payload.count + query.entity.count
        case .history(let history): history.entity.count
        case .shard(let question): question.kind.utf8.count
        case .cluster(.directory(let json)): json.count
        case .cluster: 0
        }
    }
}

extension Engine {
    /// A frame from a client: requests, each with a correlation number.
    /// - Throws: if the bytes are malformed; requests before that were handled.
    public func received(_ frame: [UInt8], from client: ClientID) throws(MalformedBytes) {
        var reader = ByteReader(frame)
        let name = clients.name(of: client)
        while !reader.isAtEnd {
            let correlation: UInt64 = try reader.read()
            var request = try reader.readRequest()
            if case .command(let command) = request, command.caller != name {
                var named = command
                named.caller = name
                request = .command(named)
            } else if case .cluster(.directory(let body)) = request {
                request = .directory(body, from: name)
            }
            admit(OpenRequest(request: request, origin: .client(client, correlation: correlation), arrived: now))
        }
    }

    /// - Parameters:
    ///   - name: the name in its certificate; nil without one.
    ///   - version: the newest version of the wire protocol that it speaks.
    public func clientConnected(_ client: ClientID, name: String? = nil, version: UInt16 = .max) {
        clients.connected(client, name: name, version: version)
    }

    /// A client is gone. Its proposed commands go on without an answer.
    public func clientDisconnected(_ client: ClientID) {
        abandonReads(.notLeader) { read in
            if case .client(client, _) = read.origin.caller { true } else { false }
        }
        clients.disconnected(client)
    }
}
