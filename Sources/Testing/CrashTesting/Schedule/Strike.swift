/// What a fault does to one attempt of a command. Each role meets the strikes in this order, as far as its commands
/// allow.
///
/// A role may have a single command, so the retries of that command can meet everything up to `killAfterResponse`.
/// The strikes without a commit come first for that reason.
enum Strike: CaseIterable, Comparable, Sendable {
    case killBeforeCommit, unavailable, unknownBeforeCommit, brokenBeforeCommit
    case killAfterCommit, unknownAfterCommit, brokenAfterCommit
    /// Aimed at the retry of a command that has committed, because 503 only says that this attempt had no effect.
    case unavailableAfterCommit
    case killAfterResponse
    case withheldUnavailable
    /// `killAfterCommit` usually strikes a retry, and a service may treat a call's first attempt differently.
    case killAfterFirstAttempt
    case withheldAfterCommit
    /// A caller cannot tell this from `withheldAfterCommit`. So it is needed only if the caller has dropped that
    /// command, which is right for just one of the two outcomes.
    case withheldBeforeCommit
    case doubt

    var fault: Fault {
        switch self {
        case .killBeforeCommit, .killAfterCommit, .killAfterResponse, .killAfterFirstAttempt: .workload
        case .unavailable, .unknownBeforeCommit, .brokenBeforeCommit: .errors
        case .unknownAfterCommit, .brokenAfterCommit, .unavailableAfterCommit: .errors
        case .withheldUnavailable, .withheldAfterCommit, .withheldBeforeCommit: .withhold
        case .doubt: .doubt
        }
    }

    /// Nil if the caller gets the node's response.
    var response: AnswerFault? {
        switch self {
        case .unavailable, .unavailableAfterCommit, .withheldUnavailable: .unavailable
        case .unknownBeforeCommit, .withheldBeforeCommit: .unknownBeforeCommit
        case .unknownAfterCommit, .withheldAfterCommit, .doubt: .unknownAfterCommit
        case .killBeforeCommit, .brokenBeforeCommit: .brokenBeforeCommit
        case .killAfterCommit, .killAfterFirstAttempt, .brokenAfterCommit: .brokenAfterCommit
        case .killAfterResponse: nil
        }
    }

    /// Whether it needs a command that no attempt has committed.
    var precedesCommit: Bool { response?.followsCommit == false && self != .unavailableAfterCommit }

    /// Whether it comes before any other fault. None of these uses up a command.
    var isFirst: Bool { self < .killAfterResponse }

    /// Whether the verdict names a role that has missed it.
    var isPromised: Bool { self != .killAfterFirstAttempt && self != .unavailableAfterCommit }

    var text: String {
        switch self {
        case .killBeforeCommit: "before a commit"
        case .killAfterCommit, .killAfterFirstAttempt: "after a commit"
        default: response?.rawValue ?? "after a response"
        }
    }

    static func all(of fault: Fault) -> [Strike] { allCases.filter { $0.fault == fault } }
}
