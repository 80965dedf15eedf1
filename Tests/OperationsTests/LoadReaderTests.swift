import HoldfastEntities
import HoldfastJSON
import HoldfastLedger
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastLoads

/// An entity whose commands have members of many types, and whose state shows their order.
struct Notebook: Entity {
    static let kind = "notebook"
    static let commands: Commands<Self> = ["write": Write.self, "put": Put.self]

    var texts: [String] = []

    enum Event: Codable, Sendable { case written(text: String) }

    mutating func apply(_ event: Event) { if case .written(let text) = event { texts.append(text) } }

    struct Blank: Error, Codable {}

    struct Write: Command {
        var text: String
        var price: Double?
        var isDone: Bool?
        var tags: [String]?

        func decide(_ notebook: Notebook) throws(Blank) -> Decision<Event, Done> {
            guard !text.isEmpty else { throw Blank() }
            return Decision(.written(text: text))
        }
    }

    struct Put: Command {
        var key: String

        func decide(_ notebook: Notebook) -> Decision<Event, Done> { Decision(.written(text: key)) }
    }
}

extension FileLoad.Options {
    static func with(_ change: (inout Self) -> Void) -> Self {
        var options = Self()
        change(&options)
        return options
    }
}

extension CheckedFile {
    /// - Parameter piece: how many bytes each read gives.
    init(
        bytes: [UInt8], _ command: String = "counter increment", with options: FileLoad.Options = .init(),
        piece: Int = 1 << 16, kinds: [any Entity.Type] = [Counter.self, Notebook.self],
        keep: (LoadLine, LineHashes) throws -> Void = { _, _ in }
    ) throws {
        var rest = bytes[...]
        let lines = TextLines {
            defer { rest = rest.dropFirst(piece) }
            return Array(rest.prefix(piece))
        }
        let names = command.split(separator: " ").map(String.init)
        let target = try LoadTarget(kind: names[0], command: names[1], options: options, kinds: kinds)
        try self.init(lines, name: "file", target: target, keepsSource: true, keep: keep)
    }
}

@Suite(.queued) struct LoadReaderTests {
    /// Each line as `id key payload`.
    private func read(
        _ text: String, _ command: String = "counter increment", columns: [String] = [],
        kinds: [any Entity.Type] = [Counter.self, Notebook.self, Ledger.self],
        options change: (inout FileLoad.Options) -> Void = { _ in }
    ) throws -> [String] {
        var found: [String] = []
        var options = FileLoad.Options.with(change)
        options.columns = columns
        _ = try CheckedFile(bytes: Array(text.utf8), command, with: options, kinds: kinds) { line, _ in
            found.append(
                [line.id, line.key, line.payload].map { String(decoding: $0, as: UTF8.self) }.joined(separator: " "))
        }
        return found
    }

    private func message(_ body: () throws -> Any) -> String {
        do { return "accepted: \(try body())" } catch { return (error as? OperationFailure)?.message ?? "\(error)" }
    }

    private static let clean = "id,by\nalice,10\nZoë 😀,-1500\n"

    @Test(arguments: [
        "\u{FEFF}id,by\r\nalice,10\r\nZoë 😀,-1500", "id,by\ralice,10\rZoë 😀,-1500\r",
        "sep=;\nUsage; May\n\nID;By;\n\"alice\";\"10\";\n;;\n Zoë 😀 ; -1500.0\n\n",
        "by\tid\n+010\talice\n-1.500e3\tZoë 😀\n", ",id,by,day\n0,alice,1e+01,Monday\n1,Zoë 😀,-1500\n",
        "id|by\nalice|10\n\u{FEFF}id|by\nZoë 😀|-1500\n",
        #"{"id":"alice","by":10.0}"# + "\n\n" + #"{"BY":"-1500","id":"Zo\u00eb 😀","key":null,"day":[1]}"#,
        #"[{"id":"alice","by":10},{"id":"Zoë 😀","by":-1500}]"#,
        "\u{FEFF}\n[\r\n  {\n \"id\": \"alice\",\n \"by\": 10, \"x\": [\"],\\\"\\\\\", {}]\n  },\n{\"id\":\"Zoë 😀\",\"by\":-1500}\n]\n",
    ])
    func `a file means the same however it is saved`(text: String) throws {
        let (found, clean) = (try CheckedFile(bytes: Array(text.utf8)), try CheckedFile(bytes: Array(Self.clean.utf8)))
        #expect(found.id == clean.id && found.content.order == clean.content.order)
    }

    @Test func `the hashes of a load never change, as clusters keep them`() throws {
        let file = try CheckedFile(bytes: Array("id,by,day\nalice,10,1\nbob,5,1\nalice,-2,2\n".utf8))
        #expect(file.id == "83b06c8dc86fa1e041107fecca5ab0ad")
        #expect(
            [file.content.head, file.content.order, file.content.unused] == [
                "429f4b8fc9ab350d", "2341379480d82a83", "cf89da4e828b2333",
            ])
    }

    @Test func `a load's id depends on its lines, keys, command and label`() throws {
        let texts = ["id,by\na,1", "id,by\na,10", "id,by\nb,1", "id,by\na,1\na,1", "id,by,key\na,1,k"]
        var ids = try texts.map { try CheckedFile(bytes: Array($0.utf8)).id }
        ids.append(try CheckedFile(bytes: Array(texts[0].utf8), "counter add").id)
        ids.append(try CheckedFile(bytes: Array(texts[0].utf8), with: .with { $0.label = "june" }).id)
        #expect(Set(ids).count == ids.count)
    }

    @Test(arguments: [
        ("id,by\na,1\nb,1.000", "line 3, column 2 (by): “1.000” is ambiguous"),
        (
            "id;by\n\na;1,5",
            "line 3, column 2 (by): “1,5” is not a whole number, and nothing is rounded; --decimals by=2"
        ),
        ("id,by\na,1,5", "line 2, column 3: “5” is beyond the header's 2 columns"),
        ("id,by\na,50¢", "“50¢” is not"),
        ("id,by\na,1.5", "“1.5” is not a whole number"), ("id,by\na,1.23457E+11", "a spreadsheet has rounded"),
        ("id,by\na,9223372036854775808", "column 2 (by): 9223372036854775808 does not fit"),
        ("id,by\na", "column 2 (by): it is empty"), ("id,by\n,1", "column 1 (id): it is empty"),
        ("id,by\n\"a,1\nb,2", "line 2, column 1: a quote opens here and is not closed"),
        ("id,by\n\"a,1\nb\",2", "has a line break"), ("id,by\n\"a\"b,1", "text follows the closing quote"),
        ("id,by,By\na,1,2", "line 1, column 3 (By): “by” is there twice"),
        ("id,amount\na,1", "no column “by”; it has “id”, “amount”"), ("a,1\nb,2", "no column “id” or “by”"),
        ("a,1\nid,by\nb,2", "line 1: it looks like data"), ("id,by\na,1\nb,2\nTotal,3", "line 4: “Total” looks like"),
        ("id,by,max\na,1,5", "column 3 (max): increment would ignore it"),
        (#"{"id":"a","by":1,"expires_in":5}"#, "increment would ignore it"),
        (#"{"id":"a","by":1.5}"#, "line 1, member “by”"), (#"{"id":[1],"by":1}"#, "neither a text nor a whole number"),
        (#"{"by":1}"#, "no member “id”"), (#"{"id":"a","by":1},"#, "line 1, column 18"),
        (#"[{"id":"a","by":1},{"id":"b","by":2}"#, "line 2: the JSON array is not closed"),
        (#"[{"id":"a","by":1},5]"#, "each element must be"), ("i\0d\0", "without a byte order mark"),
        (
            "id,by\nalice,10\nbob,5\n\nExported on 3 March 2026\n",
            "line 5: “Exported on 3 March 2026” looks like a footer"
        ),
        ("id,by\nalice,10\n\nExported on March 3, 2026\n", "line 4: “Exported on March 3” looks like a footer"),
        ("id,by\na,1\na Total,1\nb,9\nc,9\n", "line 3: “a Total” looks like"), ("PK\u{3}\u{4}", "save it as CSV"),
        ("id,by\n" + String(repeating: "a,x\n", count: 12), "and 2 more"),
        (
            "id\tby\tsearch\na\t1\t\"cheap\na\t10\thotels\na\t100\t27\"\n",
            "line 2: a quote opens here and closes in line 4"
        ),
        ("search,id,by\n\"cheap,a,1\n27\",a,10\n", "line 2: a quote opens here and closes in line 3"),
        ("id,by,key\na,1,NULL\na,1,NULL\n", "line 3, column 3 (key): “NULL” may stand for a missing value"),
        ("id,by,key\na,1,\\N\na,2,\\N\n", "missing value"),
        (String(repeating: #"{"id":"a","by":1,"key":"undefined"}"# + "\n", count: 2), "missing value"),
        ("id,by,key\na,1,1.23457E+17\n", "a spreadsheet has rounded"), ("id;by\n1,2E+11;1\n", "column 1 (id)"),
        ("id,by,key\na,100,k1\na,123", "line 3: the file ends after 2 of the header's 3 columns"),
        ("id,by\nTotal,301\na,100\nb,200\n", "add --skip-totals"), ("id,by\na,$1\nb,1 €\n", "an earlier line in $"),
        ("day,id,by\nMon,a,1\nTue,a,2\nTotal,a,3\n", "spreadsheet's total"), ("id,by\n=\"7\"&A1,1\n", "formula"),
        ("id,x,by\na,1,2\nid,by,x\na,2,1\n", "line 3: it is a header with other columns"),
        ("by,id,note\n1,a,\n5,Smith, John,\n", "line 3: a “,” may be part of a value"),
    ])
    func `ambiguous input is refused, and its position is named`(text: String, expected: String) {
        let found = message { try read(text) }
        #expect(found.contains(expected) && found.contains("nothing was sent"), "\(found)")
    }

    @Test func `the formula of a name or an integer is read as its string, unless the file is taken as written`() throws
    {
        let file = "id,by\n=\"007\",1\n"
        #expect(try read(file) == [#"007  {"by":1}"#])
        #expect(try read(file) { $0.isAsWritten = true } == [#"="007"  {"by":1}"#])
        #expect(try read("id,by\na,=\"9007199254740993\"\n") == [#"a  {"by":9007199254740993}"#])
        #expect(try read("id,text\na,=\"7\"\n", "notebook write") == [#"a  {"text":"=\"7\""}"#])
    }

    @Test func `any ID is read back from the CSV that we write`() throws {
        var random = RandomGenerator(seed: firstSeed)
        let parts = [
            "\"", "\\", "&", "=", " ", ",", "7", "é", "CHAR(34)", "\r", "\u{200F}", "a",
            String(repeating: "x", count: 59),
        ]
        for _ in 0..<300 {
            let id = (0..<Int.random(in: 1...8, using: &random)).map { _ in parts.randomElement(using: &random)! }
                .joined()
            #expect(
                try read("id,by\n\(CSV.commas.row([.text(id), .plain("1")]))\n") == [id + #"  {"by":1}"#],
                "seed \(firstSeed)")
        }
    }

    @Test(arguments: [
        ("", "no lines to load"), ("May\nid,by\na,1\n", "Skipped 1 line above"), ("id,by,day\na,1,x\n", "columns: day"),
        ("id,by,key\na,1,k\na,12\n", "1 line has no key, first line 3"), ("id,by\nNULL,1\n", "taken as written"),
        ("id,by\na,1\n", "it counts again"), ("id,by\n17.0,1\n", "not the same as “17”"),
        ("id,by,key\na,1,NA\nb,1,NA\n", "taken as written"),
        ("id,by,note\na,10,x\nb,5", "Line 3 has no line end"), ("Budget,$500\nid,by\na,1\n", "Skipped 1 line"),
        ("id,by\na,1\nb,2\ntotal,3\n", "Line 4 may be a total"),
        ("id,by\na,1\nb,2\nNorth Total,3\nc,9\n", "Line 4 may be a total"),
        ("id,by\na,1\nb,2\nTotal Nord,3\nc,9\n", "Line 4 may be a total"),
        ("id,by\nTotal,50\nShell,70\n", "--skip-totals"),
        ("id,by\na,12", "Line 2 has no line end"),
    ])
    func `what is skipped or assumed is noted`(text: String, expected: String) throws {
        let notes = try CheckedFile(bytes: Array(text.utf8)).notes
        #expect(notes.first?.contains(expected) == true, "\(notes)")
    }

    @Test(arguments: [
        "row,id,by\nData,a,1\nSubTotal,a,1\nData,b,5\nsub-total,b,5\n",
        ["Usage", "Usage", "AccountTotal", "Total usage"].map { #"{"id":"a","by":1,"type":"\#($0)"}"# + "\n" }.joined(),
    ])
    func `the word total is noted in any cell and spelling`(text: String) throws {
        let notes = try CheckedFile(bytes: Array(text.utf8)).notes
        #expect(notes.contains { $0.hasPrefix("Line 3 may be a total, like 1 later line") }, "\(notes)")
    }

    @Test func `what only resembles a mistake is read`() throws {
        let text = "note,id,by,key\n\"two\nlines, too\",NA,1,1e5\n,C++,2,e+10\n,all,4,nullable\n"
        #expect(try read(text) == [#"NA 1e5 {"by":1}"#, #"C++ e+10 {"by":2}"#, #"all nullable {"by":4}"#])
        let texts = try CheckedFile(bytes: Array("id,text\na,\"x\nb,y\"\n".utf8), "notebook write")
        #expect(texts.content.lines == 1 && texts.notes[0].contains("read as one row"))
    }

    @Test func `the sum of a file is shown, and plain amounts get no advice to skip one`() throws {
        let file = try CheckedFile(bytes: Array("id,by,key\na,1000,k\nb,2000,l\nc,3000,m\n".utf8))
        #expect(file.summary == "The file has 3 lines, and “by” adds up to 6,000." && file.notes.isEmpty)
    }

    @Test func `the advice to skip totals gives the right sum, or stops again`() throws {
        let text = "id,by\nalice,10\nalice,5\nalice Total,15\nbob,7\nbob Total,7\nGrand Total,22\n"
        #expect(message { try read(text) }.contains("add --skip-totals"))
        let lines = [#"alice  {"by":10}"#, #"alice  {"by":5}"#, #"bob  {"by":7}"#]
        #expect(try read(text) { $0.skipsTotals = true } == lines)
        let other = text.replacing("alice Total", with: "Summe alice").replacing("bob Total", with: "Summe bob")
        #expect(message { try read(other) { $0.skipsTotals = true } }.contains("may be subtotals"))
        #expect(try read("id,by\nShell,5\nAcme Total,7\nTotal,12\n") { $0.skipsTotals = true }.count == 2)
        #expect(try read("id,by\na,10\nb,5\nGrand total,15\n") { $0.skipsTotals = true }.count == 2)
    }

    @Test(arguments: [
        ("2026-03-01", "as YYYY-N-N"), ("3/2/26", "as N/N/N"), ("01.03.2026 9:05", "as N.N.YYYY hh:mm"),
        ("2026-03-01T12:00:00.5+01:00", "as YYYY-N-NThh:mm:ss"), ("2026-03", "as YYYY-N"), ("Mar-26", "as MONTH-N"),
        ("46082", "not as dates"), ("2026-1001", "not as dates"), ("1.2.3", "not as dates"), ("Mon", "not as dates"),
    ])
    func `the spelling of a key's dates has none of their digits`(value: String, form: String) throws {
        let options = FileLoad.Options.with { $0.keyColumns = ["day"] }
        let file = try CheckedFile(bytes: Array("day,id,by\n\(value),a,1\n".utf8), with: options)
        #expect(file.dates.columns["day"]?.aspects["form"] == [form])
    }

    @Test(arguments: [
        ("10:00:00.500", "10:00:00.500000"), ("10:00:00", "10:00:00.000"), ("10:00:00Z", "10:00:00+00:00"),
        ("09:00:00", "9:00:00"),
    ])
    func `two spellings of one time differ in an aspect`(first: String, second: String) throws {
        func aspects(_ time: String) throws -> [String: Set<String>]? {
            let options = FileLoad.Options.with { $0.keyColumns = ["at"] }
            let text = "at,id,by\n2026-03-02 \(time),a,1\n"
            return try CheckedFile(bytes: Array(text.utf8), with: options).dates.columns["at"]?.aspects
        }
        let (one, other) = (try #require(try aspects(first)), try #require(try aspects(second)))
        #expect(Set(one.keys) == Set(other.keys) && one != other)
        #expect(try aspects(first.replacing(":00:", with: ":31:")) == one)
    }

    @Test func `a file that grows must end with a whole line`() throws {
        #expect(message { try read("id,by\na,1\na,12") { $0.hasGrown = true } }.contains("may be half written"))
        #expect(try read("id,by\na,1\na,123\n") { $0.hasGrown = true }.count == 2)
    }

    @Test func `text that is not UTF-8 is refused only in columns that are used`() throws {
        let latin = message { try CheckedFile(bytes: Array("id,by\nZo".utf8) + [0xEB] + ",1".utf8) }
        #expect(latin.contains("line 2, column 1 (id)") && latin.contains("save the file as UTF-8"))
        #expect(
            try CheckedFile(bytes: Array("id,by,name\na,1,Zo".utf8) + [0xEB]).notes.contains("Unused columns: name"))
    }

    @Test func `a row that is wider than the others is refused, even if its last cell is empty`() throws {
        #expect(message { try read("id,by,note\na,200,\na,1,500,\n") }.contains("line 3: a “,” may be part"))
        #expect(message { try read("id,by,note\na,1,500,\na,200,\n") }.contains("line 2: a “,” may be part"))
        #expect(try read("id,by\na,1\nb,2,\n").count == 2)
        #expect(try CheckedFile(bytes: Array("id,by,key,\na,1,k,\n".utf8)).notes.isEmpty)
        #expect(try read("id,by,note\na,10,x\nb,5,y,\n").count == 2)
        let padded = try CheckedFile(bytes: Array("id,by,key\na,1,500,\nb,2,600,\n".utf8))
        #expect(padded.notes.contains { $0.contains("more cells than the header") })
    }

    @Test func `files that were joined may spell their header differently, but not keep their totals`() throws {
        #expect(try read("id,by\na,1\nID,By\nb,2\n").count == 2)
        #expect(message { try read("id,by\na,3\nTotal,3\nid,by\nb,1\n") }.contains("line 3: “Total” looks like"))
    }

    @Test func `an address in quotes is one cell`() throws {
        #expect(try read("id,by,address\na,1,\"Flat 2\nBaker Street, 221\nLondon\"\n").count == 1)
    }

    @Test func `an overlong line is refused without reading the rest of the file`() {
        var lines = TextLines { [UInt8](repeating: 0x61, count: 1 << 18) }
        #expect(throws: FileFlaw.self) { try lines.next() }
    }

    @Test func `cells are converted to the types of the command's members`() throws {
        let text = "id,text,price,Is done,tags\na,007,1.250,YES,\"[\"\"x\"\"]\"\nb,\"two\r\nlines\",,,\nc,,,,"
        #expect(
            try read(text, "notebook write") == [
                #"a  {"isDone":true,"price":1.250,"tags":["x"],"text":"007"}"#, #"b  {"text":"two\nlines"}"#,
                #"c  {"text":""}"#,
            ])
        #expect(message { try read("id;text;price\na;x;1.250", "notebook write") }.contains("ambiguous"))
        #expect(try read("id,key,request-id\na,b,c", "notebook put") == [#"a c {"key":"b"}"#])
    }

    @Test func `options name other columns, which must exist`() throws {
        let columns = ["id=Customer", "by=units", "key=request"]
        #expect(try read("id,customer,units,request\n1,a,2,k", columns: columns) == [#"a k {"by":2}"#])
        #expect(message { try read("customer,units\na,2", columns: columns) }.contains("no column “request”"))
        #expect(message { try read("", columns: ["bye=x"]) }.contains("only has: id, by, key"))
        #expect(try read("a,b,by\nx,y,2", columns: ["id=a", "ID=b"]) == [#"y  {"by":2}"#])
        #expect(message { try read(#"{"id":"a","by":1,"k":"1"}"#, columns: ["key=c"]) }.contains("no column “c”"))
        #expect(message { try read("", columns: ["by=id"]) }.contains("would both be read"))
        #expect(message { try read("", "counter inc") }.contains("it has: add"))
    }

    @Test func `a program without the kind guesses the types, and computes the same load id`() throws {
        let text = "id,text,price\na,12,1.5\nb,x,"
        #expect(try read(text, "notebook write", kinds: []) == [#"a  {"price":1.5,"text":12}"#, #"b  {"text":"x"}"#])
        #expect(try read("id;text\na;1,2,3", "notebook write", kinds: []) == [#"a  {"text":"1,2,3"}"#])
        #expect(message { try read("id;price\na;1.250", "notebook write", kinds: []) }.contains("--decimal-mark"))
        let bytes = Array(text.utf8)
        #expect(
            try CheckedFile(bytes: bytes, "notebook write", kinds: []).id
                == CheckedFile(bytes: bytes, "notebook write").id)
    }

    @Test func `each reading of a doubtful file has its option`() throws {
        let cases: [(text: String, asWritten: Int, option: String, (inout FileLoad.Options) -> Void, lines: Int)] = [
            ("id,by\na,1\nb,2\nTotal,3\n,\n\n", 3, "--skip-totals", { $0.skipsTotals = true }, 2),
            ("id,by\nTotal,3\na,1\nb,2\n", 3, "--skip-totals", { $0.skipsTotals = true }, 2),
            ("id,by,key\na,1,k\na,12", 2, "--skip-line last", { $0.skipsLastLine = true }, 1),
            ("id,by,q\na,1,\"x\nb,2,y\nc,3,z\"\n", 1, "--no-quotes", { $0.hasQuotes = false }, 3),
            ("id,by,key\na,1,NULL\na,1,NULL\n", 1, "--key-from-line", { $0.makesKeyFromLine = true }, 2),
        ]
        for (text, asWritten, option, change, lines) in cases {
            let found = message { try read(text) }
            #expect(found.contains(option) && found.contains("--as-written"), "\(found)")
            #expect(Set(try read(text) { $0.isAsWritten = true }).count == asWritten, "\(text)")
            #expect(Set(try read(text, options: change)).count == lines, "\(text)")
        }
    }

    @Test func `labelled totals stop a load wherever they are, and can be skipped`() throws {
        var random = RandomGenerator(seed: 1)
        for _ in 0..<100 {
            var rows: [(day: String, id: String, by: Int)] = []
            var totals = rows
            let label = ["Total", "SUBTOTAL", "Sum:", "Total: Account"].randomElement(using: &random)!
            for id in ["a", "b", "c"].prefix(.random(in: 1...3, using: &random)) {
                let amounts = (0..<Int.random(in: 1...4, using: &random)).map { _ in
                    Int.random(in: 1...99, using: &random)
                }
                rows += amounts.map { ("Mon", id, $0) }
                let sum = amounts.reduce(0, +)
                totals.append(Bool.random(using: &random) ? (label, id, sum) : ("", label, sum))
            }
            if Bool.random(using: &random) { totals.append(("Grand Total", "all", rows.map(\.by).reduce(0, +))) }
            let lines = (rows + totals).shuffled(using: &random)
            let csv = "day,id,by\n" + lines.map { "\($0.day),\($0.id),\($0.by)\n" }.joined()
            let json = lines.map { #"{"day":"\#($0.day)","id":"\#($0.id)","by":\#($0.by)}"# + "\n" }.joined()
            for text in [csv, json] {
                #expect(message { try read(text) }.contains("add --skip-totals"), "\(text)")
                let expected = rows.map { #"\#($0.id)  {"by":\#($0.by)}"# }
                #expect(try read(text) { $0.skipsTotals = true }.sorted() == expected.sorted(), "\(text)")
            }
        }
    }

    @Test(arguments: [
        "id,by,shop\na,50,Total\na,70,Shell\n", "id,by,type\na,5,Total\nb,5,Total\n", "id,by\na:1,5\nTotal:1,5\n",
        "id,by,shop\na,5,Shell\na,5,Total Wine\n",
    ])
    func `a label alone does not stop a load`(text: String) throws { #expect(try read(text).count == 2) }

    @Test(arguments: ["Total,,102", ",Total,102", "all,Total,102"])
    func `a row that the file's total includes is not skipped as a total`(total: String) throws {
        let text = "id,refund,by\nann,Partial,5\nbob,Total,40\ncy,Partial,57\n\(total)\n"
        for file in [text, text + "id,refund,by\ndi,Partial,1\n"] {
            let found = message { try read(file) { $0.skipsTotals = true } }
            #expect(found.contains("line 3: --skip-totals") && found.contains("--skip-line 5"), "\(found)")
        }
        #expect(try read(text) { $0.skippedLines = [5] }.count == 3)
        let subtotals = "id,type,by\nann,Sale,51\nann,Total,51\n\(total)\n"
        #expect(try read(subtotals) { $0.skipsTotals = true }.count == 1)
    }

    @Test func `skipped rows are listed with their values`() throws {
        let text = "id,shop,by\na,x,1\nb,TOTAL,40\nid,shop,by\nSum,,7\n" + String(repeating: ",x,3\n", count: 102)
        var options = FileLoad.Options.with { $0.skipsTotals = true }
        options.skipsEmpty = true
        let notes = try CheckedFile(bytes: Array(text.utf8), with: options).notes
        #expect(notes.contains("Skipped 2 lines with a total's label: line 3 (“b”, “40”), line 5 (“Sum”, “7”)."))
        #expect(notes.contains("Skipped 1 line with a repeated header: line 4."))
        #expect(notes.contains { $0.hasPrefix("Skipped 102 lines") && $0.hasSuffix("line 105 (“3”), and 2 more.") })
    }

    @Test func `many doubts of one kind do not hide another kind`() throws {
        let text = "id,by\n" + String(repeating: "1.2E+11,$1\n", count: 12) + "a,1 €\nTotal,13\n"
        let notes = try CheckedFile(bytes: Array(text.utf8), with: .with { $0.isAsWritten = true }).notes.joined()
        for output in [message { try read(text) }, notes] {
            for kind in ["has rounded", "it is in €", "spreadsheet's total"] { #expect(output.contains(kind)) }
        }
        #expect(notes.contains("The file has 9 more such lines."), "\(notes)")
    }

    @Test func `options that may not do what was meant are noted`() throws {
        let cases: [(String, (inout FileLoad.Options) -> Void)] = [
            ("names “ID” twice", { $0.columns = ["id=day", "ID=id"] }),
            ("counts again in full", { $0.makesKeyFromLine = true }),
        ]
        for (expected, change) in cases {
            let notes = try CheckedFile(bytes: Array("day,id,by\nMon,a,1\n".utf8), with: .with(change)).notes
            #expect(notes.contains { $0.contains(expected) }, "\(notes)")
        }
    }

    @Test func `holds are checked as keys are`() {
        #expect(message { try read("id,hold,by\na,NULL,1\na,NULL,1\n", "ledger reserve") }.contains("missing value"))
        #expect(message { try read("id,hold,by\na,1.2E+11,1\n", "ledger reserve") }.contains("has rounded"))
    }

    @Test func `money is read exactly in any country's form, or its mark is asked for`() throws {
        var random = RandomGenerator(seed: 1)
        for _ in 0..<300 {
            let cents = Int64.random(in: -.max ... .max, using: &random) >> Int.random(in: 0..<63, using: &random)
            let (group, mark) = [(",", "."), (".", ","), ("'", "."), ("\u{202F}", ","), ("", ".")].randomElement(
                using: &random)!
            let hasFraction = Bool.random(using: &random)
            let fraction = hasFraction ? mark + String(100 + cents.magnitude % 100).dropFirst() : ""
            let digits = grouped(Int(cents.magnitude / 100)).replacing(",", with: group) + fraction
            let form = (cents < 0 ? ["-#", "-$#", "(#)", "#-", "−# €"] : ["#", "+#", "£#"]).randomElement(
                using: &random)!
            let text = "id,by\na,\"\(form.replacing("#", with: digits))\"\n"
            let expected = [#"a  {"by":\#(hasFraction ? cents : cents / 100 * 100)}"#]
            let marked = try read(text) {
                $0.decimals = ["by": 2]
                $0.decimalMark = mark.first
            }
            #expect(marked == expected, "\(text)")
            let unmarked = message { try read(text) { $0.decimals = ["by": 2] } }
            #expect(
                unmarked == "accepted: \(expected)" || (!hasFraction && unmarked.contains("--decimal-mark")), "\(text)")
        }
    }

    @Test(arguments: [
        ("id,by\na,0.125\n", "--decimals by=3"), ("id,by\na,92233720368547758.08\n", "does not fit"),
        ("id,by,max\na,1,5\n", "--decimals max=2"), ("id,by\na,1e99999\n", "not a number"),
        ("id,by\na,12.03.2026\n", "not a number"), ("id,by\na,5%\n", "not a number"), ("id,by\na,.\n", "not a number"),
        (#"{"id":"a","by":1.100}"#, ":110}"), ("id,by\na,2.75e1\n", ":2750}"),
    ])
    func `cents are never rounded, nor mixed with another unit`(text: String, expected: String) {
        let found = message { try read(text, "counter add") { $0.decimals = ["by": 2] } }
        #expect(found.contains(expected), "\(found)")
    }

    @Test func `options name nested members, and columns and lines to leave out`() throws {
        let nested = #"{"id":"a","data":{"usage":{"tokens":5},"model":"m"}}"# + "\n" + #"{"id":"b","data":null}"#
        for kinds in [[Counter.self], []] as [[any Entity.Type]] {
            let found = try read(nested, columns: ["by=data.usage.tokens"], kinds: kinds) { $0.skipsEmpty = true }
            #expect(found == [#"a  {"by":5}"#])
        }
        #expect(try read(#"{"id":"a","x.y":1,"x":{"y":2}}"#, columns: ["by=x.y"]) == [#"a  {"by":1}"#])
        #expect(try read("id,by,key,max\na,1,k,5\n") { $0.ignoredColumns = ["Key", "max"] } == [#"a  {"by":1}"#])
        #expect(message { try read(Self.clean) { $0.ignoredColumns = ["kye"] } }.contains("no column “kye”"))
        #expect(message { try read(Self.clean) { $0.ignoredColumns = ["by"] } }.contains("is needed"))
        #expect(message { try read(Self.clean) { $0.skippedLines = [9] } }.contains("no row begins there"))
        #expect(try read(Self.clean) { $0.skippedLines = [2] }.count == 1)
        #expect(try read(Self.clean + ",\n\n") { $0.skipsLastLine = true }.count == 1)
        #expect(try read("id,by,x\na,1,y\nb,2,\"cu") { $0.skipsLastLine = true }.count == 1)
        #expect(try read(#"{"id":"a","by":1}"#) { $0.ignoredColumns = ["error"] }.count == 1)
    }

    @Test func `a key that is made depends on values alone, and never changes`() throws {
        let texts = ["id,by,day\na,10,Mon\n", "Day;BY;id;x\n\"Mon\";10.0;a;\n", #"{"day":"Mon","id":"a","by":10}"#]
        for text in texts {
            #expect(
                try read(text) { $0.makesKeyFromLine = true } == [
                    #"a line-ea26df97eb962f80f6ca63e6be4cdb64-1 {"by":10}"#
                ])
            #expect(
                try read(text) { $0.keyColumns = ["day"] } == [#"a line-88f4b0033571324649f98abc079906b8-1 {"by":10}"#])
        }
        #expect(Set(try read(texts[0] + "a,10,Mon\n") { $0.makesKeyFromLine = true }).count == 2)
        #expect(Set(try read(texts[0] + texts[0]) { $0.makesKeyFromLine = true }).count == 1)
        #expect(message { try read(texts[0] + "a,3,Mon\n") { $0.keyColumns = ["day"] } }.contains("same values"))
        #expect(message { try read(texts[0] + "a,3,\n") { $0.keyColumns = ["day"] } }.contains("no value"))
        let namibia = try CheckedFile(
            bytes: Array("id,by,land\na,3,NA\n".utf8), with: .with { $0.keyColumns = ["land"] })
        #expect(namibia.notes[0].contains("may stand for a missing value"))
        #expect(message { try read(",id,by\n0,a,1\n") { $0.makesKeyFromLine = true } }.contains("--ignore ''"))
        #expect(Set(try read("id,by,n\na,1,200\nid,by,n\na,1,200.0\n") { $0.makesKeyFromLine = true }).count == 1)
    }

    /// A table in a random form.
    private func saved(_ rows: [[String]], _ random: inout RandomGenerator) -> [UInt8] {
        let delimiter = [",", ";", "\t", "|"].randomElement(using: &random)!
        let end = ["\n", "\r\n", "\r"].randomElement(using: &random)!
        let order = rows[0].indices.shuffled(using: &random)
        var text = Bool.random(using: &random) ? "\u{FEFF}" : ""
        if Bool.random(using: &random) { text += "Notes of May" + end }
        for row in rows {
            let cells = order.map { column in
                let isPlain = row[column].allSatisfy { $0.isLetter || $0.isNumber } && Bool.random(using: &random)
                return isPlain
                    ? row[column] : "\"\(row[column].replacing("\"", with: "\"\"").replacing("\n", with: end))\""
            }
            text +=
                cells.joined(separator: delimiter) + String(repeating: end, count: .random(in: 1...2, using: &random))
        }
        return switch Int.random(in: 0..<3, using: &random) {
        case 0: Array(text.utf8)
        case 1: ("\u{FEFF}" + text).utf16.flatMap { [UInt8($0 & 255), UInt8($0 >> 8)] }
        default: ("\u{FEFF}" + text).utf16.flatMap { [UInt8($0 >> 8), UInt8($0 & 255)] }
        }
    }

    private func randomRows(_ random: inout RandomGenerator) -> [[String]] {
        func text(of letters: String) -> String {
            "x" + (0..<Int.random(in: 0..<6, using: &random)).map { _ in letters.randomElement(using: &random)! } + "y"
        }
        return (0..<Int.random(in: 1..<6, using: &random)).map { _ in
            [text(of: "aé😀,;|\" "), text(of: "a1,\""), text(of: "aé😀,;|\"\t\n {")]
        }
    }

    @Test func `random tables are read correctly in any format and any chunk size`() throws {
        for seed in 0..<300 as Range<UInt64> {
            var random = RandomGenerator(seed: seed)
            let rows = randomRows(&random)
            let bytes = saved([["id", "key", "text"]] + rows, &random)
            var found: [[String]] = []
            _ = try CheckedFile(bytes: bytes, "notebook write", piece: .random(in: 1...9, using: &random)) { line, _ in
                let text = try JSONValue.parse(line.payload)["text"]?.string ?? ""
                found.append([
                    String(decoding: line.id, as: UTF8.self), String(decoding: line.key, as: UTF8.self), text,
                ])
            }
            #expect(found == rows, "seed \(seed)")
        }
    }

    @Test func `a damaged file is refused, or has only valid commands`() throws {
        var accepted = 0
        for seed in 0..<2_000 as Range<UInt64> {
            var random = RandomGenerator(seed: seed)
            var bytes =
                seed.isMultiple(of: 4)
                ? Array(#"{"id":"a","text":"b","price":1.5e1,"isDone":"no"}"#.utf8)
                : saved([["id", "key", "text", "price"]] + randomRows(&random).map { $0 + ["-1.5e1"] }, &random)
            for _ in 0..<2 {
                bytes[.random(in: bytes.indices, using: &random)] =
                    (Array("\",;\r\n.-e0{".utf8) + [0, 0xC2, 0xA0, 0xD8, 0xDC, 0xFF]).randomElement(using: &random)!
            }
            if seed.isMultiple(of: 3) { bytes.removeLast(.random(in: bytes.indices, using: &random)) }
            do {
                _ = try CheckedFile(bytes: bytes, "notebook write", piece: 7) { line, _ in
                    #expect(isUTF8(line.id) && (try? JSON.decode(Notebook.Write.self, from: line.payload)) != nil)
                }
                accepted += 1
            } catch let failure as OperationFailure {
                #expect(failure.code == "malformed", "seed \(seed)")
            }
        }
        #expect((50..<1_950).contains(accepted))
    }
}
