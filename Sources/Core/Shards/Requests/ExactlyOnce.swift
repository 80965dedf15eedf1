import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives

/// Exactly once: looks for earlier attempts under the same request id.
extension ShardMachine {
    enum Earlier {
        /// There was none: decide.
        case none
        case answered(Submission)
        /// Only the journal knows whether the key was used.
        case keyUnknown([UInt8])
    }

    mutating func earlierAttempt(
        of command: CommandRequest, _ fingerprint: CommandFingerprint
    ) throws(Failure) -> Earlier {
        switch command.request {
        case nil: .none
        case .session(let request):
            try earlierAttempt(of: request, fingerprint, mayBegin: mayBegin(request.opened))
        case .key(let key):
            try earlierAttempt(of: command, KeyTable.Key(entity: command.entity, key: key), fingerprint)
        }
    }

    /// A pipelined message takes effect only after the one before it. That may be lost or late.
    @inline(never)
    mutating func checkDecided(_ previous: UInt64, before command: CommandRequest) throws(Failure) {
        guard case .session(var request) = command.request, !settings.broken.contains(.letMessageOvertake) else {
            return
        }
        request.number = previous
        guard !proposals.has(request), !hasReceived(previous, from: request.client) else { return }
        throw Failure(.overloaded, "the message before this one has not arrived yet; nothing was done")
    }

    /// Whether a committed entry has decided this message of another shard.
    package mutating func hasReceived(_ number: UInt64, from client: UInt64) -> Bool {
        channels.session(of: client).map { number < $0.acknowledgedBelow || $0.reply(to: number) != nil } ?? false
    }

    /// Where a client continues after `.sessionExpired`.
    public var nextSessionEpoch: Int64 { sessions.nextEpoch }

    /// Whether an unknown session may begin at this epoch: only at one that this shard has assigned and not forgotten.
    ///
    /// Otherwise a session at an arbitrary high epoch would, once forgotten, make all clients below it look forgotten.
    @inline(__always)
    private func mayBegin(_ epoch: Int64) -> Bool {
        guard epoch > sessions.forgottenOpened || settings.broken.contains(.executeExpiredSession) else { return false }
        return epoch <= sessions.nextEpoch || settings.broken.contains(.acceptAnyEpoch)
    }

    private mutating func earlierAttempt(
        of request: SessionRequest, _ fingerprint: CommandFingerprint, mayBegin: Bool
    ) throws(Failure) -> Earlier {
        guard request.number >= 1, request.acknowledgedBelow <= request.number else {
            throw Failure(
                .malformed,
                "request number \(request.number) with everything below \(request.acknowledgedBelow) acknowledged")
        }
        var replies = 0
        let known = request.isFromShard ? channels.session(of: request.client) : sessions.session(of: request.client)
        if let session = known {
            guard request.opened == session.opened || (request.opened > session.opened && mayBegin) else {
                throw Self.expired
            }
            if request.opened == session.opened {
                if let reply = session.reply(to: request.number) {
                    if !reply.outcome.isBlank {
                        return .answered(.done(try matching(reply.fingerprint, fingerprint, reply)))
                    }
                    guard request.isFromShard else { throw Self.erased }
                    return .answered(.done(reply.ofErasedReceiver))
                }
                guard request.number >= session.acknowledgedBelow else { throw Self.acknowledged }
                replies = session.replies.count
                guard session.bytes <= settings.sessionReplyBytesMax || request.isOldestMessage else {
                    throw Self.tooManyReplies
                }
            }
        } else {
            guard request.isFromShard || mayBegin else { throw Self.expired }
        }
        if let session = proposals.session(of: request.client) {
            if !settings.broken.contains(.decideRetryAgain), let pending = proposals.pending(request, in: session) {
                return .answered(.attach(try matching(pending.fingerprint, fingerprint, pending.index)))
            }
            guard request.opened >= session.opened else { throw Self.expired }
            if request.opened == session.opened {
                guard request.number >= session.acknowledgedBelow else { throw Self.acknowledged }
                replies += session.count
            }
        }
        guard replies < settings.sessionRepliesMax || request.isOldestMessage else { throw Self.tooManyReplies }
        return .none
    }

    private mutating func earlierAttempt(
        of command: CommandRequest, _ key: KeyTable.Key, _ fingerprint: CommandFingerprint
    ) throws(Failure) -> Earlier {
        guard Limits.requestKeyBytes.contains(key.key.count), isUTF8(key.key) else {
            throw Failure(
                .malformed, "a request id is 1 to \(Limits.requestKeyBytes.upperBound) bytes of UTF-8")
        }
        if !settings.broken.contains(.decideRetryAgain), let pending = proposals.pending(key) {
            try checkRetry(command, fingerprint, of: pending.fingerprint)
            return .answered(.attach(pending.index))
        }
        var erasure = LogIndex.zero
        if let pepper = tombstones.pepper {
            if let load = loadOfTombstone(of: key) { return .answered(.needs(load)) }
            if let tombstone = tombstone(of: key.entity) {
                let hash = Erasure.hash(key.entity, key: key.key, pepper)
                guard !tombstone.requests.keys.containsSorted(hash) else { throw Self.erased }
                erasure = tombstone.index
            }
        }
        let found = keys.lookup(key)
        if case .recorded(let reply) = found {
            // An erasure may not list all keys, and their rows are deleted a moment later.
            guard reply.index > erasure else { throw Self.erased }
            try checkRetry(command, fingerprint, of: reply.fingerprint)
            return .answered(.done(reply))
        }
        if case .unknown = found { return .keyUnknown(key.key) }
        if let first = command.firstSentAfter, first < keys.horizons[key.sort] { throw Self.forgotten }
        return .none
    }

    private func matching<Found>(
        _ recorded: UInt64, _ fingerprint: CommandFingerprint, _ found: Found
    ) throws(Failure) -> Found {
        guard fingerprint.isSame(as: recorded) || settings.broken.contains(.acceptOtherPayload) else {
            throw Self.conflict
        }
        return found
    }

    /// A retry under a key may come from another version of the caller, which has another name for the same command.
    private func checkRetry(_ command: CommandRequest, _ fingerprint: CommandFingerprint, of recorded: UInt64)
        throws(Failure)
    {
        if fingerprint.isSame(as: recorded) || settings.broken.contains(.acceptOtherPayload) { return }
        for name in runtime.entity.otherNames(ofCommand: command.name) {
            var renamed = command
            renamed.name = name
            if CommandFingerprint(renamed, like: fingerprint).isSame(as: recorded) { return }
        }
        throw Self.conflict
    }

    static let conflict = Failure(
        .conflict,
        "an earlier request with another command or payload used this idempotency key, and may have taken effect. "
            + "This request changed nothing. Use a new key only if both are meant to count")
    static let erased = Failure(
        .erased, "the entity was erased after this; nothing happened now. What was there is gone, on purpose.")
    private static let expired = Failure(
        .sessionExpired,
        "the shard has forgotten this session and does not know whether the request took effect before; "
            + "it was not executed now: go on in a new session")
    static let forgotten = Failure(
        .sessionExpired,
        "the shard has forgotten keys since this command was first sent, and does not know whether it took effect; "
            + "it was not executed now")
    private static let acknowledged = Failure(
        .alreadyAcknowledged, "the client has acknowledged the response to this request; it was not executed again")
    private static let tooManyReplies = Failure(
        .overloaded, "the client has too many unacknowledged requests; it must acknowledge some first",
        retryAfterMilliseconds: 100)
}

extension SessionRequest {
    /// The sending shard can acknowledge no reply before this message has one, so it must pass a full session.
    fileprivate var isOldestMessage: Bool { isFromShard && number == acknowledgedBelow }
}

extension StoredReply {
    /// The answer about an erased receiver shows only whether it had accepted the message.
    fileprivate var ofErasedReceiver: StoredReply {
        var reply = self
        reply.outcome = .null(refusalMessage: outcome.isRefusal ? "the receiver had refused it, and is erased" : nil)
        return reply
    }
}

/// Detects a request id that is reused for another command or entity.
///
/// Different spellings of one JSON value are the same command, as a person, a script and a library may each write it
/// differently. Requests of sessions are repeated byte by byte, so their payloads are hashed as they are.
struct CommandFingerprint {
    /// The hash for the entry.
    let recorded: UInt64
    /// The hash of the payload's bytes, which is what release 0.1 recorded.
    private let literal: UInt64
    /// Whether it asks for the answer under its key, whichever command has got that.
    private(set) var isLookup = false
    /// The number of commands in its atomic request; nil for a single command.
    private var count: Int?

    init(_ command: borrowing CommandRequest) {
        guard let request = command.request else {
            recorded = 0
            literal = 0
            return
        }
        literal = Self.hash(command.name, to: command.entity, command.payload)
        guard case .key = request, let canonical = Self.canonical(command.payload) else {
            recorded = literal
            return
        }
        recorded = canonical == command.payload ? literal : Self.hash(command.name, to: command.entity, canonical)
        isLookup = command.payload.isEmpty && command.name == StableName.keyLookup
    }

    /// For one of the commands of an atomic request. It covers their number, so that fewer or more commands are not
    /// taken for a retry. It does not cover the other ids, as those may be erased.
    init(_ command: borrowing CommandRequest, among count: Int) {
        recorded = CommandFingerprint(command).recorded &+ UInt64(count - 1)
        literal = recorded
        self.count = count
    }

    /// For another command in the same request as `other`.
    init(_ command: borrowing CommandRequest, like other: CommandFingerprint) {
        if let count = other.count { self.init(command, among: count) } else { self.init(command) }
    }

    /// Whether a record has the same command, whichever program wrote it.
    func isSame(as other: UInt64) -> Bool { other == recorded || other == literal || isLookup }

    /// Nil for malformed JSON, which no entity accepts. An empty payload stands for `{}`.
    private static func canonical(_ payload: [UInt8]) -> [UInt8]? {
        try? JSON.canonical(payload.isEmpty ? Array("{}".utf8) : payload)
    }

    static func hash(_ name: String, to entity: [UInt8], _ payload: [UInt8]) -> UInt64 {
        var name = name
        let seed = name.withUTF8 { Checksum.xxh64(UnsafeRawBufferPointer($0), seed: 0) }
        return Checksum.xxh64(payload, seed: Checksum.xxh64(entity, seed: seed))
    }
}
