/// What the proxy does to one attempt of a command. The raw value is for the report.
enum AnswerFault: String, CaseIterable, Sendable {
    case unavailable = "503"
    case unknownBeforeCommit = "504 without a commit"
    case unknownAfterCommit = "504 after a commit"
    case brokenBeforeCommit = "broken without a commit"
    case brokenAfterCommit = "broken after a commit"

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
