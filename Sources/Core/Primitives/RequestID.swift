/// Identifies a command: requests with the same id take effect once.
///
/// The caller makes it once, outside its retry loop.
public enum RequestID: Hashable, Sendable {
    /// A native client's numbered request. Memory for it is bounded by what the client has not yet acknowledged.
    case session(SessionRequest)
    /// An idempotency key (`Idempotency-Key`, `--request-id`): UTF-8 of `Limits.requestKeyBytes`, valid for one entity,
    /// remembered for a documented time.
    case key([UInt8])
}

extension RequestID: CustomStringConvertible {
    /// For logs: a key as its caller wrote it.
    public var description: String {
        switch self {
        case .session(let request): "request \(request.number) of client \(request.client)"
        case .key(let key): String(decoding: key, as: UTF8.self)
        }
    }
}

/// Request `number` of one client's session.
///
/// - SeeAlso: Ongaro, Consensus: Bridging Theory and Practice, §6.3; Lee et al., Implementing Linearizability at Large
///   Scale and Low Latency (RIFL), 2015.
public struct SessionRequest: Hashable, Sendable {
    /// 64 random bits that name the client.
    public var client: UInt64
    /// The session's epoch: 0, or the one that the shard assigned after it had forgotten an earlier session. The shard
    /// remembers the highest forgotten epoch, so a forgotten session is never mistaken for a new one.
    public var opened: Int64
    /// 1, 2, 3 … in the order in which the client made its requests.
    public var number: UInt64
    /// Every request below this number has been answered to the client, which will never send it again.
    public var acknowledgedBelow: UInt64

    public init(client: UInt64, opened: Int64, number: UInt64, acknowledgedBelow: UInt64) {
        self.client = client
        self.opened = opened
        self.number = number
        self.acknowledgedBelow = acknowledgedBelow
    }
}

extension SessionRequest {
    /// As a generated key, this has expired. So a client that takes it for one only looks it up, and sends nothing.
    private static var idPrefix: String { GeneratedKey.mark + "0-session:" }

    /// The request ID with which a Swift caller can repeat the command.
    package var id: String { "\(Self.idPrefix)\(client):\(opened):\(number)" }

    /// The request with this `id`, which acknowledges nothing; nil for any other string.
    package init?(id: String) {
        guard id.utf8.starts(with: Self.idPrefix.utf8) else { return nil }
        let parts = id.split(separator: ":")
        guard parts.count == 4, let client = UInt64(parts[1]), let opened = Int64(parts[2]),
            let number = Int64(parts[3]), opened >= 0, number >= 1
        else { return nil }
        self.init(client: client, opened: opened, number: UInt64(number), acknowledgedBelow: 1)
    }
}

/// What the sender of a command knows about earlier attempts under the same id.
public enum Attempt: UInt8, Hashable, Sendable {
    case first = 0
    /// An earlier attempt may still be under way. So the decision is recorded even if it has no events: otherwise a
    /// late copy could take effect after this attempt was refused.
    case again = 1
    /// The process that received it crashed or fell silent, perhaps because of this very command. So it runs in a
    /// forked copy first.
    case afterLoss = 2
}
