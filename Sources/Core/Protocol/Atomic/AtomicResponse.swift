package import HoldfastEntities
internal import HoldfastPrimitives

/// How an atomic request ended.
///
/// It travels as an ordinary response of the same type, with the parts' responses in place of the JSON. So nodes and
/// clients on its way know whether anything happened without taking it apart.
package enum AtomicResponse: Hashable, Sendable {
    /// For each part, in the order of the request: `.committed` for a command, or `.answered` for a query.
    case succeeded([Response])
    /// The entity of the part at this position refused, so nothing happened.
    case refused(position: Int, Refused)
    case failed(RequestFailure)

    package var encoded: Response {
        var writer = ByteWriter(reserving: 256)
        switch self {
        case .succeeded(let responses):
            for response in responses { writer.write(response) }
            // The whole has an expiry if any part has one, so that `withoutExpiry` need not look into other responses.
            switch responses.last?.expiring(in: responses.lazy.map(\.expiresIn).max() ?? 0) {
            case .committed(var last)?:
                last.reply = writer.bytes
                return .committed(last)
            case .answered(var last)?:
                last.value = writer.bytes
                return .answered(last)
            default: return .failed(Self.unreadable)
            }
        case .refused(let position, let refusal):
            return .refused(Refused(json: [UInt8(position)] + refusal.json, message: refusal.message))
        case .failed(let failure): return .failed(failure)
        }
    }

    package init(_ response: Response, to request: AtomicRequest) {
        self = Self.decoded(response, parts: request.parts.count) ?? .failed(Self.unreadable)
    }

    private static func decoded(_ response: Response, parts count: Int) -> AtomicResponse? {
        var reader: ByteReader
        switch response {
        case .committed(let committed): reader = ByteReader(committed.reply)
        case .answered(let answered): reader = ByteReader(answered.value)
        case .refused(var refusal):
            guard let position = refusal.json.first, position < count else { return nil }
            refusal.json.removeFirst()
            return .refused(position: Int(position), refusal)
        case .failed(let failure): return .failed(failure)
        case .document: return nil
        }
        let parts = try? (0..<count).map { _ in try reader.readResponse().replayed(response.isReplayed) }
        return reader.isAtEnd ? parts.map { .succeeded($0) } : nil
    }

    fileprivate static let unreadable = RequestFailure(
        .unknown, .unreadableReply, "the response to the atomic request cannot be read; it may have taken effect")
}

extension Response {
    /// The same for a node or a client whose protocol version has no `expiresIn`.
    package func withoutExpiry(isAtomic: Bool) -> Response {
        guard isAtomic, case .committed(let whole) = self else { return expiring(in: 0) }
        var reader = ByteReader(whole.reply)
        var parts: [Response] = []
        while !reader.isAtEnd, let part = try? reader.readResponse() { parts.append(part.expiring(in: 0)) }
        return AtomicResponse.succeeded(parts).encoded.replayed(isReplayed)
    }
}

extension AtomicRequest {
    /// Tells a person which part was refused, and why.
    package func message(of refusal: Refused, at position: Int) -> String {
        "“\(parts[position].id)” refused \(parts[position].message.name), so no command took effect: \(refusal.message)"
    }

    /// The reply to each part, from the response to `query`.
    package func replies(in response: Response) throws(Failure) -> [Answered] {
        var replies: [Answered] = []
        switch AtomicResponse(response, to: self) {
        case .succeeded(let responses): for case .answered(let reply) in responses { replies.append(reply) }
        case .failed(let failed): throw failed.failure
        case .refused: break
        }
        guard replies.count == parts.count else { throw AtomicResponse.unreadable.failure }
        return replies
    }
}
