import HoldfastDirectory
import HoldfastEntities
import HoldfastJournal
import HoldfastNode
import HoldfastOperations
import TestSupport
import Testing

@testable import HoldfastCLI

@Suite(.queued) struct CommandFailureTests {
    @Test(arguments: [
        (Failure.Code.malformed, 64), (.unknownMember, 64), (.tooLarge, 64), (.conflict, 65), (.unstorable, 65),
        (.unknownKind, 66),
        (.unknownCommand, 66), (.unknownQuery, 66), (.overloaded, 69), (.unavailable, 69), (.timedOut, 69),
        (.sessionExpired, 69), (.quarantined, 70), (Failure.Code("unknown-node"), 66),
        (Failure.Code("last-node"), 65), (Failure.Code("shard-count-fixed"), 64), (Failure.Code("no-node-up"), 69),
        (Failure.Code("a-code-of-tomorrow"), 69),
    ])
    func `each error code maps to its exit code`(_ code: Failure.Code, _ exit: Int) {
        #expect(CommandFailure(Failure(code, "x")).kind.rawValue == Int32(exit))
    }

    @Test func `an unknown outcome exits with 75, whatever its cause`() {
        for code in [Failure.Code.timedOut, .unavailable, .malformed] {
            let unknown = UnknownOutcome(Failure(code, "x"), requestID: "r")
            let failure = CommandFailure(CommandError<Never>.outcomeUnknown(unknown), requestID: "r")
            #expect(failure.kind == .outcomeUnknown)
            #expect(failure.requestID == "r")
        }
    }

    @Test func `a refusal exits with 65`() {
        let error = CommandError<Counter.OutOfRange>.refused(Counter.OutOfRange(balance: .max, by: 1))
        #expect(CommandFailure(error, requestID: "r").kind == .refused)
    }

    @Test(arguments: [
        (NodeError.Code.journal, 74), (.configuration, 64), (.listen, 69), (.join, 69), (.refused, 74), (.fault, 74),
        (.newerVersion, 70), (.removed, 76), (.obstructed, 69),
    ])
    func `each node error maps to its documented exit code`(_ code: NodeError.Code, _ exit: Int) {
        #expect(CommandFailure(NodeError(code, "x")).kind.rawValue == Int32(exit))
    }

    @Test(arguments: [
        (JournalError.Code.notFound, 66), (.newerVersion, 70), (.inUse, 69), (.blocked, 69), (.corrupt, 74),
        (.notADatabase, 74),
    ])
    func `each journal error maps to its documented exit code`(_ code: JournalError.Code, _ exit: Int) {
        #expect(CommandFailure(JournalError(code, "x")).kind.rawValue == Int32(exit))
    }

    /// Scripts compare the codes. One with a capital letter would be a Swift name used by mistake.
    @Test func `names of codes are in kebab case`() {
        let journal: [JournalError.Code] = [
            .notADatabase, .newerVersion, .inUse, .cannotWrite, .notFound, .otherCluster, .corrupt, .full, .noSpace,
            .blocked, .failed,
        ]
        let node: [NodeError.Code] = [
            .journal, .newerVersion, .obstructed, .configuration, .listen, .join, .refused, .removed, .fault,
        ]
        let names =
            journal.map(\.description) + node.map(\.description) + DirectoryRefusal.Code.allCases.map(\.rawValue)
        for name in names { #expect(name.wholeMatch(of: /[a-z]+(-[a-z]+)*/) != nil, "\(name)") }
        #expect(names.contains("not-a-database") && names.contains("unknown-node"))
    }

    @Test func `an error as JSON has its code message and request`() {
        let failure = CommandFailure(.outcomeUnknown, "outcome-unknown", "say “x”\n", requestID: "r-1")
        #expect(
            Invocation.json(failure)
                == #"{"error":{"code":"outcome-unknown","message":"say “x”\n","requestID":"r-1"}}"#)
        #expect(Invocation.json(.usage("no")) == #"{"error":{"code":"usage","message":"no"}}"#)
    }
}
