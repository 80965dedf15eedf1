import TestSupport
import Testing

/// Step-by-step behaviour of a group, in `Transcripts`. The first line of each says what it shows.
@Suite(.queued) struct TranscriptTests {
    private static let transcripts = Transcripts()

    @Test(arguments: transcripts.names)
    func `a group does what its transcript says`(name: String) throws {
        let played = Transcript.play(try Self.transcripts.text(name))
        #expect(Self.transcripts.difference(played.text, name) == nil)
        #expect(played.violations == [])
    }
}
