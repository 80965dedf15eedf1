import HTTPTypes
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import NIOCore
import TestSupport
import Testing

@testable import HoldfastGateway

/// What the gateway reads and writes by hand for speed, against the general code for the same job.
@Suite(.queued) struct ShortcutTests {
    @Test func `a request's fields have the values that HTTPFields gives`() throws {
        var random = RandomGenerator(seed: 1)
        let names =
            RequestFields.Name.allCases.map { "\($0.text)" } + ["Cookie", "X-Y", "If-Matc", "If^Match", "If~Match"]
        let pieces: [[UInt8]] = [[0x61], [0x2C], [0x20], [0x09], [0x3A], [0xC3, 0xA9], [0xFF]]
        for _ in 0..<500 {
            var (fields, expected) = (RequestFields(), HTTPFields())
            for _ in 0..<Int.random(in: 0...12, using: &random) {
                let name = names.randomElement(using: &random)!
                    .map { Bool.random(using: &random) ? $0.uppercased() : $0.lowercased() }.joined()
                let value = (0..<Int.random(in: 0...5, using: &random)).flatMap { _ in
                    pieces.randomElement(using: &random)!
                }
                expected.append(HTTPField(name: HTTPField.Name(name)!, value: value))
                try (Array("\(name):".utf8) + value).withUnsafeBufferPointer { line in
                    let field = try PartialHead.field(line[...])
                    fields.append(field.name, known: RequestFields.Name(field.name), value: field.value)
                }
            }
            #expect(fields == RequestFields(expected))
            #expect(names.map { fields[named: $0] } == names.map { expected[HTTPField.Name($0)!] })
            let known = RequestFields.Name.allCases
            #expect(known.map { fields[$0] } == known.map { expected[HTTPField.Name("\($0.text)")!] })
        }
    }

    @Test(arguments: [nil, 0, UInt64.max]) func `the usual fields of an answer are written as their list is`(
        revision: UInt64?
    ) {
        var usual = AnswerFields.json(revision: revision)
        var listed = AnswerFields.list(usual.list)
        usual.complete(requestID: "a-1")
        listed.complete(requestID: "a-1")
        var (written, expected) = ([UInt8](), [UInt8]())
        written.append(atMost: usual.byteCountMax) { usual.write(to: &$0) }
        expected.append(atMost: listed.byteCountMax) { listed.write(to: &$0) }
        #expect(written == expected)
        #expect(usual.list == listed.list)
    }

    @Test func `a receipt is written as the encoder writes it`() throws {
        struct Place: Encodable {
            var shard: String
            var index, term, revision: UInt64
        }
        struct Body: Encodable {
            var reply: JSONText
            var receipt: Place
        }
        var random = RandomGenerator(seed: 2)
        func number() -> UInt64 { random.next() >> (random.next() % 65) }
        for _ in 0..<1_000 {
            let shard = ShardID(kind: "a-kind", number: Int(number() % 1_000))
            let place = Place(shard: shard.description, index: number(), term: number(), revision: number())
            let reply = try JSON.encode(["é": number()])
            var bytes: [UInt8] = []
            bytes.append(
                Receipt(
                    reply: reply, shard: shard, index: LogIndex(place.index), term: Term(place.term),
                    revision: place.revision))
            #expect(try bytes == JSON.encode(Body(reply: JSONText(reply), receipt: place)))
        }
    }

    @Test(arguments: [
        (#""by":1"#, true), (#""note":"a, b","by":1"#, true), (#""by":1,"max":5"#, false),
        (#""by":1,"note":"a","per":"day""#, false),
    ])
    func `additions share a round of a batch unless they have a limit or a window`(fields: String, shares: Bool) throws
    {
        let item = try BatchItem(Array(#"{"kind":"c","id":"a","command":"add","payload":{\#(fields)}}"#.utf8))
        #expect(item.isPlainAddition == shares)
    }

    @Test func `a batch that is read in one pass has the requests that are read one by one`() throws {
        func text(_ item: Result<BatchItem, GatewayError>) -> String {
            "\(item.mapError { Message(text: $0.message) })"
        }
        struct Message: Error { var text: String }
        let members = [
            #""command":"a""#, #""query":"b""#, #""payload":{"by":[1, {"x":null}]}"#, #""payload":null"#, #""key":"k""#,
            #""key":"""#, #""key":null"#, #""ifRevision":7"#, #""ifRevision":-1"#, #""other":{}"#,
            #""k\u0065y":"\u0041""#,
        ]
        var random = RandomGenerator(seed: 3)
        var (sound, faulty) = (0, 0)
        for _ in 0..<2_000 {
            let requests = (0..<Int.random(in: 1...3, using: &random)).map { _ in
                let chosen = members.filter { random.next() % 12 < ($0 == members[0] ? 11 : 1) }
                return "{" + ([#""kind":"c""#, #""id":"é""#] + chosen).shuffled(using: &random).joined(separator: ",")
                    + "}"
            }
            let body = Array(#"{"requests":[\#(requests.joined(separator: ", "))]}"#.utf8)
            let items = try? Batch.items(in: body)
            let expected = try? Batch.split(body).map { text in
                Result { () throws(GatewayError) in try BatchItem(text) }
            }
            #expect(items?.map(text) == expected?.map(text))
            if (try? items?.map { try $0.get() }) == nil { faulty += 1 } else { sound += 1 }
        }
        #expect(sound > 200 && faulty > 200)
    }
}
