import HoldfastPrimitives
import TestSupport
import Testing

@Suite(.queued) struct ShardingTests {
    @Test func `a tag is the first part between colons that begins with an at sign`() {
        let tags: [String: String?] = [
            "quota:@acme:2026-12": "@acme", "@acme": "@acme", "a::@x:@y": "@x", "rate:@": "@",
            "a:@ann@example.org": "@ann@example.org",
            "ann@example.org": nil, "a:": nil, "": nil,
        ]
        for (id, tag) in tags {
            #expect(Sharding.tag(of: Array(id.utf8)).map { String(decoding: $0, as: UTF8.self) } == tag, "\(id)")
        }
    }

    @Test func `only a tagged kind places an id by its tag`() {
        func hash(_ text: String) -> Int { Int(Checksum.xxh64(Array(text.utf8)) % 4_096) }
        let tagged = Sharding(shards: 4_096, isTagged: true)
        #expect(tagged.shard(of: Array("quota:@acme:1".utf8)) == hash("@acme"))
        #expect(tagged.shard(of: Array("quota:acme:1".utf8)) == hash("quota:acme:1"))
        #expect(
            Sharding(shards: 4_096, isTagged: false).shard(of: Array("quota:@acme:1".utf8)) == hash("quota:@acme:1"))
    }

    @Test(arguments: [false, true])
    func `the flag of a run survives decoding and erasure`(continuesRun: Bool) throws {
        var record = EntryRecord(
            entity: [0x61], firstRevision: .max, events: Array("[1]".utf8), request: .key([0x6B]), fingerprint: .max,
            reply: [0x31],
            recordedAt: .zero, details: EntryRecord.Details(age: .zero, version: .max, salt: .zero))
        record.continuesRun = continuesRun
        var entry = Entry(following: 0, term: Term(1), index: LogIndex(1), type: .record, payload: record.encoded())
        #expect(entry.continuesRun == continuesRun)
        #expect(try EntryRecord(encoded: entry.payload) == record)
        entry.payload = try #require(
            BlankRecord.payload(erasing: entry.payload, answerBytes: 1, isRefusal: false, works: 0))
        #expect(entry.continuesRun == continuesRun && entry.follows(0))
        #expect(BlankRecord(entry.payload)?.hasKey == true)
    }
}
