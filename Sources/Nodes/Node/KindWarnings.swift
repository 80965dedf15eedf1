internal import Foundation
internal import HoldfastEntities
internal import Logging
internal import Synchronization

/// Logs mistakes in a kind's code that give wrong states. The node keeps serving the kind, because an application may
/// not depend on the affected fields.
final class KindWarnings: Sendable {
    private let kind: any Entity.Type
    private let logger: Logger
    private let process = getpid()
    private let reported = Mutex<Set<UnreadField>>([])
    private let reportedFollowUps = Mutex<Set<[String]>>([])

    init(_ kind: any Entity.Type, logger: Logger) {
        self.kind = kind
        self.logger = logger
    }

    func checkInitialState() {
        guard let flaw = kind.flawOfInitialState else { return }
        logger.warning(
            "the initial state of a kind differs between two calls",
            metadata: ["kind": "\(kind.kind)", "reason": "\(flaw)"])
    }

    /// Logs each field once.
    func report(_ field: UnreadField) {
        // A forked trial must take no locks, as it may have inherited them in the locked state.
        guard getpid() == process else { return }
        guard reported.withLock({ $0.count < UnreadField.reportedMax && $0.insert(field).inserted }) else { return }
        logger.warning(
            "a stored \(field.source.rawValue) has a field that no code reads, so its value is ignored",
            metadata: [
                "kind": "\(kind.kind)", "field": "\(field.path)",
                "advice":
                    "\(field.advice(for: kind.versionNumber)). Then raise `version`, so that the stored states are rebuilt",
            ])
    }

    /// Logs each combination once.
    /// - Parameter field: the field that the follow-up has ignored; nil if it has missed the whole result.
    func report(followUp: String, missing message: String, field: String?) {
        let key = [followUp, message, field ?? ""]
        guard getpid() == process, reportedFollowUps.withLock({ $0.insert(key).inserted }) else { return }
        if let field {
            return logger.warning(
                "a follow-up has continued without a field of its message's result, which this program does not know",
                metadata: [
                    "kind": "\(kind.kind)", "command": "\(followUp)", "message": "\(message)", "field": "\(field)",
                    "advice": "If follow-ups must record the field, update every node before the receiver sets it",
                ])
        }
        logger.warning(
            "a follow-up has asked for the result of another command than its message, and has continued with nil",
            metadata: [
                "kind": "\(kind.kind)", "command": "\(followUp)", "message": "\(message)",
                "advice": "If it needs the result, also ask for the type that `commands` lists as “\(message)”",
            ])
    }
}
