public import HoldfastEntities
public import HoldfastPrimitives

/// An entity's answer to a command: a reply or a refusal, as JSON.
public struct CommandResult: Hashable, Sendable {
    /// The reply or the refusal as JSON.
    public var json: [UInt8]
    /// A refusal's message; nil for a reply.
    public var refusalMessage: String?

    public init(json: [UInt8], refusalMessage: String? = nil) {
        self.json = json
        self.refusalMessage = refusalMessage
    }

    public var isRefusal: Bool { refusalMessage != nil }

    /// An answer whose reply or refusal is `null`.
    static func null(refusalMessage: String? = nil) -> CommandResult {
        CommandResult(json: Array("null".utf8), refusalMessage: refusalMessage)
    }

    /// Recorded for a command that crashes the process that decides it.
    static let fatal = null(
        refusalMessage:
            "the program's code ends the process when it decides this command; the command was not executed and will not be under "
            + "this request id. Fix the entity's decide, or send another command.")
    public var isFatal: Bool { self == Self.fatal }
}

extension CommandResult {
    /// The answer to a command that expects another revision. Recorded like a refusal, which every version can read.
    static func mismatch(expected: UInt64, revision: UInt64) -> CommandResult {
        CommandResult(
            json: mismatchPrefix + Array("\(expected),\"revision\":\(revision)}".utf8),
            refusalMessage:
                "the entity is at revision \(revision), and the command expects \(expected); nothing happened. Read the entity again, and send "
                + "what you then decide under a new request id.")
    }

    private static let mismatchPrefix = Array(#"{"expectedRevision":"#.utf8)

    /// Whether the command was refused because the entity is at another revision than expected.
    public var isMismatch: Bool {
        refusalMessage?.hasPrefix("the entity is at revision ") ?? false && json.starts(with: Self.mismatchPrefix)
    }
}

extension CommandResult {
    /// What is left of an answer about an erased entity. It keeps its size, because sizes decide which sessions a shard
    /// forgets.
    static func blank(bytes: Int, isRefusal: Bool) -> CommandResult {
        CommandResult(json: [UInt8](repeating: UInt8(ascii: " "), count: bytes), refusalMessage: isRefusal ? "" : nil)
    }

    /// Our JSON never begins with a space, and an answer is never empty.
    public var isBlank: Bool { json.first.map { $0 == UInt8(ascii: " ") } ?? true }

    var blanked: CommandResult { .blank(bytes: json.count + (refusalMessage?.utf8.count ?? 0), isRefusal: isRefusal) }
}

/// The recorded answer to a command, which every retry gets.
public struct StoredReply: Hashable, Sendable {
    /// The command's log entry.
    public var index: LogIndex
    public var term: Term
    /// The entity's revision after the command.
    public var revision: UInt64
    /// Detects a request id that is reused for another command.
    public var fingerprint: UInt64
    public var outcome: CommandResult

    public init(index: LogIndex, term: Term, revision: UInt64, fingerprint: UInt64, outcome: CommandResult) {
        self.index = index
        self.term = term
        self.revision = revision
        self.fingerprint = fingerprint
        self.outcome = outcome
    }
}

/// A decision that changed nothing and is not recorded.
public struct Answer: Hashable, Sendable {
    public var outcome: CommandResult
    /// The entity's revision that it was decided on.
    public var revision: UInt64

}

/// A leader's decision on its way into the log.
///
/// A class, because copies of its fields would cost more than the decision.
public final class StagedRecord: Hashable, Sendable {
    /// The entry's payload.
    public let payload: [UInt8]
    let proposal: Proposal

    init(_ payload: [UInt8], _ proposal: Proposal) {
        self.payload = payload
        self.proposal = proposal
    }

    /// What it will reply once it is committed as this entry.
    package func reply(at index: LogIndex, term: Term) -> StoredReply {
        StoredReply(
            index: index, term: term, revision: proposal.revision, fingerprint: proposal.fingerprint,
            outcome: proposal.outcome)
    }

    public static func == (left: StagedRecord, right: StagedRecord) -> Bool { left.payload == right.payload }
    public func hash(into hasher: inout Hasher) { hasher.combine(payload) }
}

/// What a shard's owner must do with a command.
public enum Submission: Hashable, Sendable {
    /// Append an entry of type `.record` with its payload, then call `proposed` before any other method. If the entry
    /// is not appended, drop the record; the shard has not changed.
    case propose(StagedRecord)
    /// Nothing to record. Send the answer only once everything through `after` is committed and a read round begun
    /// after the command arrived has confirmed the leadership; if leadership is lost before, do not send it.
    case answer(Answer, after: LogIndex)
    /// A retry of a committed command.
    case done(StoredReply)
    /// A retry of a command that is in the log at this index and not committed: answer when it commits.
    case attach(LogIndex)
    /// Load this, call `loaded`, and submit again.
    case needs(LoadRequest)
    /// It may have crashed another process: run `dryRun` in a forked copy, and submit it again with the result.
    case mustBeTried
    /// Nothing was done, and nothing will be for this submission.
    case reject(Failure)
}

/// A shard's answer to a query.
public enum Reading: Hashable, Sendable {
    /// With `.newest`, send it under the same conditions as `Submission.answer`; with `.committed`, at once.
    case answer(ReadAnswer, after: LogIndex)
    /// Load this, call `loaded`, and ask again.
    case needs(LoadRequest)
    case reject(Failure)
}

public struct ReadAnswer: Hashable, Sendable {
    /// The query's reply, or the entity's state, as JSON.
    public var json: [UInt8]
    public var revision: UInt64

}

/// Which state a query sees.
public enum StateView: Hashable, Sendable {
    /// Including uncommitted proposals: on the leader, for linearizable reads.
    case newest
    /// What this replica has applied: on any replica, for local reads.
    case committed
}

/// The effect of applying a committed record.
public struct Applied: Hashable, Sendable {
    public var entity: [UInt8]
    public var reply: StoredReply

}
