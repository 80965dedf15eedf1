public import Foundation
import HoldfastDirectory
package import HoldfastEntities
import HoldfastJSON
package import HoldfastJournal
package import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol

/// Why an operation failed.
///
/// The message says what happened, why, and what to do.
public struct OperationFailure: Error, Hashable {
    /// The type of failure. The numbers are the exit codes of commands. Most are from BSD's `sysexits.h`.
    public enum Kind: Int32, Hashable, Sendable, CaseIterable {
        case done = 0
        /// A check found problems: `verify --connect`.
        case findings = 1
        /// A wrong command line, address or configuration.
        case usage = 64
        /// The entity refused, or the request id was used for another command. Nothing happened.
        case refused = 65
        /// The kind, shard, node or file does not exist.
        case noSuchThing = 66
        /// Nothing happened: no node answered in time.
        case unavailable = 69
        /// This program cannot read what another version wrote: a journal, a backup, or a quarantined entity.
        case unreadable = 70
        /// The disk failed, or a journal is unusable.
        case journal = 74
        /// It may have happened: retry with the same request id to find out.
        case outcomeUnknown = 75
        /// The cluster has removed this node; its data is kept.
        case removed = 76
        /// An erasure is committed, but some nodes may still have the data. Wait, instead of erasing again.
        case erasurePending = 79
    }

    /// The type of failure.
    public var kind: Kind
    /// A stable name for scripts.
    public var code: String
    /// The message.
    public var message: String
    /// The request id with which a command can be retried.
    public var requestID: String?
    /// As in `Failure`.
    package var resumeAfter: UInt64?
    /// The ways to go on, which the command line prints as complete commands.
    package var remedies: [Remedy] = []

    /// Options to add to the command that has failed.
    package struct Remedy: Hashable, Sendable {
        /// Follows “To”.
        package let purpose: String
        package let options: [String]

        package init(_ purpose: String, _ options: [String]) {
            self.purpose = purpose
            self.options = options
        }
    }

    /// A failure of these parts.
    public init(_ kind: Kind, _ code: String, _ message: String, requestID: String? = nil) {
        self.kind = kind
        self.code = code
        self.message = message
        self.requestID = requestID
    }

    package static func usage(_ message: String) -> OperationFailure { OperationFailure(.usage, "usage", message) }
    package static func noSuchThing(_ message: String) -> OperationFailure {
        OperationFailure(.noSuchThing, "not-found", message)
    }

    package static func corrupt(_ message: String) -> OperationFailure {
        OperationFailure(.journal, "corrupt", message)
    }

    package static func cannotWrite(_ message: String) -> OperationFailure {
        OperationFailure(.journal, "cannot-write", message)
    }

    package static func newerVersion(_ path: String, _ found: String, supported: Int) -> OperationFailure {
        OperationFailure(
            .unreadable, "newer-version",
            "\(path) was written by a newer version of Holdfast: it has \(found), and this version reads up to "
                + "\(supported). Nothing was changed. Install the newer version.")
    }

    /// Converts a known error; nil for others.
    package init?(of error: any Error) {
        switch error {
        case let failure as OperationFailure: self = failure
        case let failure as Failure: self.init(failure)
        case let error as NodeError: self.init(error)
        case let error as JournalError: self.init(error)
        case is JSONError, is MalformedBytes: self.init(.journal, "corrupt", "a record cannot be read: \(error)")
        default: return nil
        }
    }

    /// Converts any error; unknown ones get the code `failed`.
    package static func describing(_ error: any Error) -> OperationFailure {
        OperationFailure(of: error) ?? OperationFailure(.unavailable, "failed", "\(error)")
    }

    /// Converts a failure after which nothing has happened.
    package init(_ failure: Failure, requestID: String? = nil) {
        self.init(
            Kind(nothingHappened: failure.code), failure.code.rawValue, failure.message, requestID: requestID)
        resumeAfter = failure.resumeAfter
    }

    package init(_ error: NodeError) {
        let kind: Kind =
            switch error.code {
            case .configuration: .usage
            case .listen, .join, .obstructed: .unavailable
            case .newerVersion: .unreadable
            case .removed: .removed
            default: .journal
            }
        self.init(kind, error.name, error.message)
    }

    package init(_ error: JournalError) {
        let kind: Kind =
            switch error.code {
            case .notFound: .noSuchThing
            case .newerVersion: .unreadable
            case .inUse, .blocked: .unavailable
            default: .journal
            }
        self.init(kind, error.code.description, error.message)
    }
}

extension OperationFailure.Kind {
    package init(nothingHappened code: Failure.Code) {
        self = ErrorCode(code).flatMap { Self(rawValue: $0.exits[0]) } ?? .unavailable
    }

    /// In help, in the manual, and on the page of errors.
    package var meaning: String {
        switch self {
        case .done: "success"
        case .findings: "a check found problems"
        case .usage: "invalid arguments"
        case .refused: "request refused"
        case .noSuchThing: "not found"
        case .unavailable: "cluster unavailable or command not committed"
        case .unreadable: "data written by an incompatible version"
        case .journal: "disk error or corrupt journal"
        case .outcomeUnknown: "outcome unknown (retry with the same idempotency key)"
        case .removed: "node removed from the cluster"
        case .erasurePending: "erasure committed, but pending on some nodes"
        }
    }
}

/// Called now and then with the progress, and the total if known. On any thread.
public typealias OperationProgress = @Sendable (_ done: Int64, _ total: Int64?) -> Void

extension OperationFailure: LocalizedError {
    /// The same as `message`.
    public var errorDescription: String? { message }
}
