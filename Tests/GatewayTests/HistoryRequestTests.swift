import HoldfastEntities
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

/// The request for events, in the form that nodes send each other.
@Suite(.queued) struct HistoryRequestTests {
    private let request = Request.history(
        EntityHistory(
            kind: "counter", entity: Array("é".utf8), after: .max, from: LogIndex(7), limit: 9, consistency: .local))

    @Test func `a history request survives a round trip, and is refused when truncated`() throws {
        var writer = ByteWriter(reserving: 0)
        writer.write(request)
        var reader = ByteReader(writer.bytes)
        #expect(try reader.readRequest() == request)
        #expect(reader.isAtEnd)
        for length in 0..<writer.bytes.count {
            #expect(throws: MalformedBytes.self) {
                var reader = ByteReader(Array(writer.bytes.prefix(length)))
                _ = try reader.readRequest()
            }
        }
    }
}
