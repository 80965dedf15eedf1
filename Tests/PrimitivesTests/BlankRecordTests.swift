import HoldfastPrimitives
import TestSupport
import Testing

/// What remains of a record when its entity is erased.
@Suite(.queued) struct BlankRecordTests {
    private static let session = RequestID.session(
        SessionRequest(client: 7, opened: 3, number: 9, acknowledgedBelow: 2))

    private func record(_ request: RequestID?, hasDetails: Bool) -> EntryRecord {
        EntryRecord(
            entity: Array("jane".utf8), firstRevision: 4, events: Array(#"[{"moved":{"to":"Rome"}}]"#.utf8),
            request: request, fingerprint: 77,
            reply: Array(#""Rome""#.utf8), recordedAt: WallTime(milliseconds: 5),
            details: hasDetails
                ? EntryRecord.Details(age: ShardAge(milliseconds: 8), version: 3, salt: UniqueID(high: 1, low: 2)) : nil
        )
    }

    @Test(arguments: [nil, session, .key(Array("jane-1".utf8))] as [RequestID?], [true, false])
    func `a blanked record keeps the checksum chain, and none of its content`(request: RequestID?, hasDetails: Bool)
        throws
    {
        let first = Entry(
            following: 99, term: Term(1), index: LogIndex(5), type: .record,
            payload: record(request, hasDetails: hasDetails).encoded())
        let next = Entry(following: first.checksum, term: Term(1), index: LogIndex(6), type: .empty, payload: [])
        var blank = first
        blank.payload = try #require(
            BlankRecord.payload(erasing: first.payload, answerBytes: 6, isRefusal: true, works: 2))
        #expect(blank.follows(99) && next.follows(blank.checksum))
        #expect(
            !String(decoding: blank.payload, as: UTF8.self).contains("Rome")
                && !String(decoding: blank.payload, as: UTF8.self).contains("jane"))
        let read = try #require(BlankRecord(blank.payload))
        #expect(
            read.recordedAt == WallTime(milliseconds: 5) && read.answerBytes == 6 && read.isRefusal && read.works == 2)
        #expect(read.age == (hasDetails ? ShardAge(milliseconds: 8) : nil) && read.version == (hasDetails ? 3 : 1))
        #expect(read.session.map { .session($0) } == (request == Self.session ? request : nil))
        #expect(read.hasKey == (request == .key(Array("jane-1".utf8))))
        #expect(
            BlankRecord.payload(erasing: blank.payload, answerBytes: 0, isRefusal: false, works: 0) == nil,
            "it is blank already")
    }

    @Test(arguments: [true, false]) func `damage to a blanked record is detected`(hasDetails: Bool) throws {
        let entry = Entry(
            following: 1, term: Term(1), index: LogIndex(1), type: .record,
            payload: record(Self.session, hasDetails: hasDetails).encoded())
        let payload = try #require(
            BlankRecord.payload(erasing: entry.payload, answerBytes: 1, isRefusal: false, works: 0))
        for place in payload.indices {
            var damaged = entry
            damaged.payload = payload
            damaged.payload[place] ^= 4
            #expect(!damaged.follows(1), "byte \(place)")
        }
        for count in payload.indices { #expect(BlankRecord(Array(payload[..<count])) == nil) }
        #expect(BlankRecord(entry.payload) == nil)
    }
}
