import Foundation
import HoldfastEntities
import TestSupport
import Testing

@testable import HoldfastTypedClients

/// Names and values that other languages cannot express directly. `Tests/EndToEnd/ClientTests.swift` runs the clients
/// against a node.
@Suite(.queued) struct TypedClientTests {
    /// An entity with the most difficult names possible.
    struct None: Entity {
        static let kind = "none"
        static let commands: Commands<Self> = [
            "import": Import.self, "constructor": Import.self, "check-out": Import.self, "checkOut": Choose.self,
            "erase": Choose.self, "prepare": Choose.self,
        ]
        static let queries: Queries<Self> = ["state": Look.self, "then": Look.self, "events": Look.self]
        var from = 0
        var parts: [Part] = []

        struct Part: Codable, Sendable { var `class`: String?; var lines: [[String: Double]] }
        enum Event: Codable, Sendable { case state(Part), `import`, request(of: String) }
        enum Kind: String, Codable { case quoted = "\"a\"\n", plain }

        struct Import: Command {
            var from: Int
            var kind: Kind
            var note: String?
            enum CodingKeys: String, CodingKey { case from, kind = "a \"kind\"", note = "__note" }
            func decide(_ entity: None) -> Decision<Event, Done> { .reply(Done()) }
        }
        enum Choose: Command {
            case one(Int), two
            func decide(_ entity: None) -> Decision<Event, Done> { .reply(Done()) }
        }
        struct Look: Query { func answer(_ entity: None) -> [Part] { entity.parts } }
        mutating func apply(_ event: Event) {}
    }
    struct Request: Entity {
        static let kind = "request"
        static let commands: Commands<Self> = [:]
        static let version: UInt32 = 2
        enum Event: Codable, Sendable { case done }
        mutating func apply(_ event: Event) {}
    }

    struct Batch: Entity {
        static let kind = "batch"
        static let commands: Commands<Self> = [:]
        enum Event: Codable, Sendable { case done }
        mutating func apply(_ event: Event) {}
    }

    struct Late: Entity {
        static let kind = "timeout-error"
        static let commands: Commands<Self> = [:]
        enum Event: Codable, Sendable { case done }
        mutating func apply(_ event: Event) {}
    }

    private static let kinds: [any Entity.Type] = [None.self, Request.self, Batch.self, Late.self]
    private let client = TypedClient(program: "no \"program\"\n", kinds: kinds)

    @Test func `the client's own methods are renamed if they clash with a kind or message`() {
        let lines: [TypedClient.Language: [String]] = [
            .python: [
                "class Batch(Entity[", "def batch(self) -> Kind[", "batch_ = Cluster._batch", "def erase(self, body",
                "def erase_(self, *, key", "def events_(self, *, after", "def prepare_(self)",
            ],
            .typescript: [
                "class Batch extends", "readonly batch = kindOf<", "  batch_<Result>(", "  async erase(body",
                "  erase_(options", "  events_(options", "  get prepare_()",
            ],
        ]
        for (language, lines) in lines {
            let source = client.source(in: language)
            for line in lines { #expect(source.contains(line), "\(line)") }
        }
    }

    @Test(.needs("python3")) func `names that Python forbids change in the client, but not in its requests`() throws {
        let source = client.source(in: .python)
        let lines = [
            "class None_(Entity[NoneState]):", "def import_(self, body: NoneImport,", #"self._send("import", "#,
            "def state_(self", "def check_out_(self", "def none(self)",
        ]
        for line in lines { #expect(source.contains(line), "\(line)") }
        let use =
            "\nclient = Client('http://localhost')\nprint(client.none('a').import_.__name__, NoneImport.__required_keys__ == {'from', 'a \"kind\"'})\n"
        let result = try runTool("python3", ["-B"], on: source + use, ending: ".py")
        #expect(result.code == 0 && result.output == "import_ True\n", "\(result.output)")
    }

    @Test func `a type keeps the name of a built-in that the clients qualify`() {
        #expect(client.source(in: .python).contains("\nclass TimeoutError("))
        #expect(client.source(in: .typescript).contains("\nexport class TimeoutError "))
    }

    @Test(.needs("mypy")) func `a Python client with difficult names passes strict type checks`() throws {
        let options = ["--strict", "--python-version", "3.11", "--cache-dir", "/dev/null"]
        let result = try runTool("mypy", options, on: client.source(in: .python), ending: ".py")
        #expect(result.code == 0, "\(result.output)")
    }

    @Test(.needs("python3")) func `a list in Python sends its filters, and refuses other arguments`() throws {
        let use = """

            client = Client('http://localhost')
            client._call = lambda method, path, *_: print(path) or {'entities': [], 'next': None}
            list(client.none.entities(where='a<1', prefix=''))
            try:
                list(client.none.entities(select='a'))
            except TypeError as error:
                print(error)

            """
        let result = try runTool("python3", ["-B"], on: client.source(in: .python) + use, ending: ".py")
        #expect(result.output == "/v1/entities/none?where=a%3C1&limit=1024\nentities() has no filter named select\n")
    }

    @Test(.needs("tsc")) func `names that TypeScript forbids are changed, and the client passes strict checks`() throws
    {
        let source = client.source(in: .typescript)
        let lines = [
            "  async import(body: NoneImport,", "  async constructor_(body", "  async then_(body",
            "  async state_(body",
            "  async checkOut_(body: NoneCheckOut", #"  "a \"kind\"": "\"a\"\n" | "plain";"#,
            "class Request_ extends",
        ]
        for line in lines { #expect(source.contains(line), "\(line)") }
        let result = try runTool(
            "tsc", ["--strict", "--target", "es2022", "--noEmit", "--skipLibCheck"], on: source, ending: ".ts")
        #expect(result.code == 0, "\(result.output)")
    }

    @Test func `identical types share one name, and a later version keeps the types of its events`() throws {
        let source = client.source(in: .typescript)
        #expect(source.components(separatedBy: "interface NonePart ").count == 2)
        #expect(source.contains(#"Change<"done","#), "\(source)")
        #expect(
            source
                == TypedClient(program: "no \"program\"\n", kinds: Self.kinds).source(in: .typescript))
    }

    @Test(arguments: [
        ("check-out", "CheckOut", "checkOut", "check_out"), ("checkOut", "CheckOut", "checkOut", "check_out"),
        ("a_b", "AB", "aB", "a_b"), ("URL", "URL", "URL", "url"),
        ("x2-3", "X23", "x23", "x2_3"),
    ])
    func `names follow each language's case convention`(_ name: String, type: String, camel: String, snake: String) {
        #expect((Words.type(name), Words.camel(name), Words.snake(name)) == (type, camel, snake))
    }
}
