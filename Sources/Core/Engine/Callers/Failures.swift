internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards

/// The engine's error messages: what happened, whether anything was done, and what to do.
///
/// A failure that invites a retry speaks only of this attempt, because other nodes may have stored an earlier one.
extension RequestFailure {
    /// A shard's reason for not executing a request.
    init(rejection: Failure, by shard: ShardMachine? = nil) {
        self.init(rejection.code == .overloaded || rejection.code == .keysFull ? .notCommitted : .invalid, rejection)
        if rejection.code == .sessionExpired { sessionEpoch = shard?.nextSessionEpoch }
    }

    static let leadershipLost = RequestFailure(
        .unknown, .ownerChanged,
        "the shard's leader changed while the command was being replicated; it may have taken effect. "
            + "Send it again with the same request id to find out.")

    static func changeInDoubt(_ code: Failure.Code, _ reason: String) -> RequestFailure {
        RequestFailure(.unknown, code, "\(reason); the change may yet take effect.")
    }

    static let notLeader = RequestFailure(
        .notCommitted, .ownerChanged,
        "the shard's leader changed before the response was confirmed; this attempt had no effect. Send it again.",
        retryAfterMilliseconds: 20)

    static let moving = RequestFailure(
        .notCommitted, .ownerChanged,
        "the shard is moving to another leader; this attempt had no effect. Send it again.",
        retryAfterMilliseconds: 20)

    static let overloaded = RequestFailure(
        .notCommitted, .overloaded,
        "the node has more requests than it can handle; this attempt had no effect. Send it again a little later.",
        retryAfterMilliseconds: 100)

    /// Replies to commands are bounded when they are decided, so only reads get here.
    static func answerTooLarge(_ bytes: Int, of response: Response) -> RequestFailure {
        if case .committed = response {
            return RequestFailure(
                .unknown, .tooLarge,
                "the command took effect, and its reply of \(bytes) bytes is longer than a message may be")
        }
        return RequestFailure(
            .invalid, .tooLarge,
            "the response has \(bytes) bytes, and a message holds \(ByteReader.fieldBytesMax) at most; nothing happened. Ask for less at a time."
        )
    }

    static let noOwner = RequestFailure(
        .notCommitted, .unavailable,
        "no leader of the shard can be reached; this attempt had no effect. Are a majority of its replicas up? "
            + "`holdfast cluster status` shows it.", retryAfterMilliseconds: 100)

    static func notCommitting(_ shard: String) -> RequestFailure {
        RequestFailure(
            .notCommitted, .unavailable,
            "too few replicas of \(shard) are storing new commands; this attempt had no effect. Send it again later. "
                + "`holdfast cluster status` shows which nodes are down, have a stalled disk, or are catching up.")
    }

    /// The same failure from a shard that cannot commit.
    var asCannotCommit: RequestFailure {
        var result = self
        result.cannotCommit = true
        result.failure.retryAfterMilliseconds = 1_000
        return result
    }

    static func noRunner(of kind: String, advice: String?) -> RequestFailure {
        RequestFailure(
            .notCommitted, .unavailable,
            "no member that can be reached runs a program with the kind “\(kind)”; this attempt had no effect. Start one, or wait until the rolling update "
                + "has brought it." + (advice.map { " \($0)." } ?? ""), retryAfterMilliseconds: 500)
    }

    static func noMajority(_ replica: Replica, lost: [NodeID]) -> RequestFailure {
        let shard = replica.group == .directory ? "the directory" : replica.name
        let nodes = lost.map { "node \($0)" }.joined(separator: ", ")
        return RequestFailure(
            .notCommitted, .noMajority,
            "\(shard) has lost the majority of its replicas: \(nodes) cannot be reached; this attempt had no effect. If those nodes are restarting, wait. "
                + "Otherwise start them. If they are lost for good, `holdfast cluster recover NODE…` shows which "
                + "acknowledged commands may be lost by going on without them.")
    }

    static func versionUnreadable(_ shard: String, served: UInt32, own: UInt32) -> RequestFailure {
        let reason =
            own < served
            ? "\(shard) is served by version \(served) of the kind's code, and only version \(own) can be reached; this attempt had no effect. Start programs of "
                + "version \(served) again"
            : "\(shard) is served by version \(served) of the kind's code, and version \(own) waits until a majority of its nodes run that; this attempt had no effect. "
                + "Go on with the rollout"
        return RequestFailure(
            .notCommitted, .versionUnreadable, reason + "; `holdfast kinds` shows who runs what.",
            retryAfterMilliseconds: 1_000)
    }

    static func otherForm(_ shard: String, on node: NodeID, _ problem: String) -> RequestFailure {
        RequestFailure(
            .notCommitted, .versionUnreadable,
            "no node can serve \(shard); this attempt had no effect. Node \(node) \(problem).",
            retryAfterMilliseconds: 1_000)
    }

    static func versionGoesBack(_ shard: String, to version: UInt32, from served: UInt32) -> RequestFailure {
        RequestFailure(
            .invalid, .versionGoesBack,
            "\(shard) is served by version \(served) of the kind's code, and version \(version) could not read what that has written; nothing happened"
        )
    }

    static func versionNotRun(_ shard: String, _ version: UInt32, _ running: [(node: NodeID, version: UInt32?)])
        -> RequestFailure
    {
        let nodes = running.map { "node \($0.node) runs \($0.version.map { "version \($0)" } ?? "no version")" }.joined(
            separator: ", ")
        return RequestFailure(
            .invalid, .versionNotRun,
            "no node of \(shard) that can be reached runs version \(version) of the kind's code: \(nodes). Nothing happened; start a node with that version first"
        )
    }

    static let diskFull = RequestFailure(
        .notCommitted, .diskFull,
        "the disk of the shard's leader is full, and no other replica has taken over yet; this attempt had no effect. Free some space on "
            + "that disk.", retryAfterMilliseconds: 500)

    static let diskStuck = RequestFailure(
        .notCommitted, .unavailable,
        "disk writes of the shard's leader are stalled, and no other replica has taken over yet; this attempt had no effect. Is "
            + "another process holding a lock on its journal?", retryAfterMilliseconds: 500)

    static let joining = RequestFailure(
        .notCommitted, .unavailable,
        "the node has not joined its cluster yet; this attempt had no effect. Ask another node.",
        retryAfterMilliseconds: 50)

    static let lostForwarded = RequestFailure(
        .unknown, .ownerLost,
        "the node that the command was passed on to was lost before it responded; it may have taken effect. "
            + "Send it again with the same request id to find out.")

    static let untried = RequestFailure(
        .notCommitted, .unavailable,
        "a process that had this was lost, perhaps because of it, and it could not be tried safely here yet; this attempt had no effect. Send it "
            + "again a little later.", retryAfterMilliseconds: 500)

    static let fatalQuery = RequestFailure(
        .invalid, .fatal,
        "the program's code crashes the process that runs this query, so it is refused; nothing happened. Fix the entity's code, or "
            + "ask something else. The same query of this entity is refused for ten minutes.")

    static let uncommitted = RequestFailure(
        .unknown, .timedOut,
        "a majority of the shard's replicas did not confirm the command in time; it may yet take effect. "
            + "Send it again with the same request id to find out.")

    static let unconfirmed = RequestFailure(
        .notCommitted, .timedOut,
        "a majority of the shard's replicas did not respond in time; this attempt had no effect. Send it again.")

    static let unansweredForwarded = RequestFailure(
        .notCommitted, .timedOut,
        "the node that the request was passed on to did not respond in time; this attempt had no effect. Send it again."
    )

    static let slowRead = RequestFailure(
        .notCommitted, .timedOut,
        "the node did not finish reading its journal in time; this attempt had no effect. Send it again.")

    static let expiredPage = RequestFailure(
        .notCommitted, .overloaded,
        "the node has more lists and aggregates than it can handle, and a page has waited too long; this attempt had "
            + "no effect. Send it again later, or run fewer of them at a time.")

    static func malformed(_ message: String) -> RequestFailure { RequestFailure(.invalid, .malformed, message) }

    static func invalidEntityID(_ id: [UInt8]) -> RequestFailure {
        let reason =
            Limits.entityIDBytes.contains(id.count)
            ? "it is not UTF-8"
            : "it has \(id.count) bytes of UTF-8; 1 to \(Limits.entityIDBytes.upperBound) are allowed"
        return .malformed("the entity id cannot be used: \(reason)")
    }

    static func unregistered(_ kind: String) -> RequestFailure {
        RequestFailure(
            .notCommitted, .unavailable,
            "the kind “\(kind)” is not registered in the cluster yet; this attempt had no effect. Send it again a little later.",
            retryAfterMilliseconds: 100)
    }

    static func unknownKind(_ kind: String, known: [String], advice: String?) -> RequestFailure {
        let list = known.isEmpty ? "none is registered yet" : "there is " + known.joined(separator: ", ")
        return RequestFailure(
            .invalid, .unknownKind,
            "the cluster has no entity kind named “\(kind)”: \(list)" + (advice.map { ". \($0)" } ?? ""))
    }
}
