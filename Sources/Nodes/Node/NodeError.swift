public import Foundation
internal import HoldfastDirectory
internal import HoldfastEngine
public import HoldfastJournal

/// Why a node did not start, or stopped.
public struct NodeError: Error, Hashable, Sendable, CustomStringConvertible {
    /// A struct with static codes, so that a new code does not break a `switch`.
    public struct Code: Hashable, Sendable, CustomStringConvertible {
        public let description: String
        private init(_ description: String) { self.description = description }

        /// The journal is unusable or has failed: exit code 74.
        public static let journal = Code("journal")
        /// A newer version of Holdfast wrote the journal, and this one cannot read it: exit code 70.
        public static let newerVersion = Code("newer-version")
        /// Another process uses the folder or has locked the journal, or the disk is full: exit code 69. Try again
        /// later.
        public static let obstructed = Code("obstructed")
        /// A wrong address or setting: exit code 64.
        public static let configuration = Code("configuration")
        /// The port cannot be listened on: exit code 69.
        public static let listen = Code("listen")
        /// No seed answered, or it refused: exit code 69.
        public static let join = Code("join")
        /// The cluster refuses this node because its data is in doubt: exit code 74.
        public static let refused = Code("refused")
        /// The cluster has removed this node: exit code 76.
        public static let removed = Code("removed-node")
        /// The node found a contradiction in its data: exit code 74.
        public static let fault = Code("fault")
    }

    /// What kind of error; for programs.
    public var code: Code
    /// What happened, why, and what to do.
    public var message: String
    /// A stable name, more precise than `code` if possible, such as `in-use` or `corrupt` for a journal.
    public var name: String

    /// Creates an error with a message for people.
    public init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
        name = code.description
    }

    public var description: String { message }
}

extension NodeError {
    init(_ error: JournalError) {
        let code: Code =
            switch error.code {
            case .newerVersion: .newerVersion
            case .inUse: .obstructed
            default: error.isTemporary ? .obstructed : .journal
            }
        self.init(code, error.message)
        name = error.code.description
    }

    init(_ fault: Fault) {
        let code: Code =
            switch fault.reason {
            case .removed: .removed
            case .refused: .refused
            case .contradiction: .fault
            }
        self.init(code, fault.message)
    }

    /// The directory's refusal of a node that wants to join.
    init(_ refusal: DirectoryRefusal.Code?, _ message: String) {
        let code: Code =
            switch refusal {
            case .malformedName, .malformedAddress, .nameTaken: .configuration
            case .removedNode: .removed
            default: .refused
            }
        self.init(code, message)
        if let refusal { name = refusal.rawValue }
    }
}

extension NodeError: LocalizedError {
    /// The same as `description`.
    public var errorDescription: String? { description }
}

extension JournalError: LocalizedError {
    /// The same as `description`.
    public var errorDescription: String? { description }
}
