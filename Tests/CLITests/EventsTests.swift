import TestSupport
import Testing

@testable import HoldfastCLI

@Suite(.queued) struct JournalEventsTests {
    @Test func `a name with a slash is an id or a kind and an id`() {
        let names = JournalEvents.names("counter/alice")
        #expect(names.map(\.kind) == [nil, "counter"])
        #expect(names.map(\.id) == ["counter/alice", "alice"])
        #expect(JournalEvents.names("alice").map(\.id) == ["alice"])
    }
}

@Suite(.queued) struct OutputPositionTests {
    /// Otherwise a stopped consumer prints one more batch, and the next reader prints it again.
    @Test func `closed output writes nothing more, and returns its last position`() async {
        let shown = OutputPosition(nil)
        var written: [String] = []
        #expect(await shown.advance(to: "1") { written.append("1") })
        #expect(await shown.close() == "1")
        #expect(await !shown.advance(to: "2") { written.append("2") })
        #expect(written == ["1"] && !shown.isOpen)
        #expect(await shown.close() == "1")
    }
}
