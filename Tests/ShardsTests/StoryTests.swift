import HoldfastEntities
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastShards

/// The answers of a shard's leader to commands, step by step.
@Suite(.queued) struct StoryTests {
    private static let transcripts = Transcripts()

    /// A leader, and the steps so far.
    private struct Story {
        var leader: Leader
        var lines: [String] = []

        init(settings: ShardSettings = ShardSettings()) throws { leader = try Leader(settings: settings) }

        mutating func send(_ what: String, _ command: CommandRequest) throws {
            let answer: String =
                switch try leader.send(command) {
                case .propose(let record): "propose entry \(leader.log.last): \(try Self.text(of: record.payload))"
                case .answer(let answer, let after): "answer \(answer.outcome.text) once \(after) is committed"
                case .done(let reply): "done before at \(reply.index): \(reply.outcome.text)"
                case .attach(let index): "answered when \(index) is committed"
                case .needs(let load): "load \(String(decoding: load.entity, as: UTF8.self))"
                case .mustBeTried: "to be tried in a copy of the process first"
                case .reject(let failure): "refused as \(failure.code)"
                }
            lines.append("\(what) → \(answer)")
        }

        mutating func commit() throws {
            for applied in try leader.commit() {
                lines.append(
                    "committed \(applied.reply.index): \(String(decoding: applied.entity, as: UTF8.self)) is at revision "
                        + "\(applied.reply.revision), reply \(applied.reply.outcome.text)")
            }
        }

        mutating func say(_ line: String) { lines.append(line) }

        private static func text(of payload: [UInt8]) throws -> String {
            let record = try EntryRecord(encoded: payload)
            return "events \(String(decoding: record.events, as: UTF8.self)) from revision \(record.firstRevision)"
        }
    }

    @Test func `a command takes effect once, over retries, a restart and another request id`() throws {
        var story = try Story()
        try story.send("increment alice by 5, request 1", .increment(by: 5, .request(1)))
        try story.send("the same again", .increment(by: 5, .request(1), isRetry: true))
        try story.send("increment alice by 1 under the key k", .increment(by: 1, .key("k")))
        try story.commit()
        try story.send("request 1 again", .increment(by: 5, .request(1), isRetry: true))
        try story.send("another command under the key k", .increment(by: 2, .key("k")))
        try story.leader.replica.checkpoint()
        try story.leader.replica.restart()
        story.say("checkpoint, and a new process")
        try story.send("request 1 again", .increment(by: 5, .request(1), isRetry: true))
        try story.send("the key k again", .increment(by: 1, .key("k")))
        try story.send("request 2, which acknowledges 1", .increment(by: 1, .request(2, below: 2)))
        try story.send("request 1 again", .increment(by: 5, .request(1), isRetry: true))
        try story.commit()
        #expect(Self.transcripts.difference(story.lines.joined(separator: "\n"), "exactly-once") == nil)
    }

    @Test func `refusals change nothing, and are recorded if a duplicate may arrive late`() throws {
        var story = try Story()
        try story.send("increment alice by the largest number", .increment(by: .max, .request(1)))
        try story.commit()
        try story.send("increment by 1, request 2", .increment(by: 1, .request(2)))
        try story.send("the same as a retry", .increment(by: 1, .request(2), isRetry: true))
        try story.commit()
        try story.send("an unknown command", .note("alice", "double", "{}"))
        try story.send("a payload that is no JSON", .note("alice", "increment", "{"))
        var conditional = CommandRequest.increment(by: -1, .request(3))
        conditional.expectedRevision = 7
        try story.send("increment by -1 if alice is at revision 7", conditional)
        #expect(Self.transcripts.difference(story.lines.joined(separator: "\n"), "refusals") == nil)
    }
}
