/// What the proxy does to one attempt of a command. The report, the control address and the pytest fixtures all use the
/// raw values.
enum AnswerFault: String, CaseIterable, Sendable {
    case unavailable
    case unknownBeforeCommit = "unknown-before-commit"
    case unknownAfterCommit = "unknown-after-commit"
    case brokenBeforeCommit = "broken-before-commit"
    case brokenAfterCommit = "broken-after-commit"

    /// If so, the node gets the command, and any answer but a commit passes. Otherwise the node never sees it.
    var followsCommit: Bool { self == .unknownAfterCommit || self == .brokenAfterCommit }

    /// Nil if the connection breaks.
    var status: Int? {
        switch self {
        case .unavailable: 503
        case .unknownBeforeCommit, .unknownAfterCommit: 504
        case .brokenBeforeCommit, .brokenAfterCommit: nil
        }
    }
}
