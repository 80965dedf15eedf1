import Foundation
import HoldfastEntities
import HoldfastExpressions
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastSchemas
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastQueries

/// Users' scripts rely on the checker's rules, so a difference in these transcripts needs an entry in the changelog.
@Suite(.queued) struct VerdictTests {
    @Test(arguments: [("accepted", "gives: "), ("rejected", "rejected: ")])
    func `every expression has its recorded verdict`(name: String, beginning: String) throws {
        let transcripts = Transcripts()
        var lines: [String] = []
        for line in try transcripts.text(name).components(separatedBy: "\n") where !line.hasPrefix(" ") {
            lines.append(line)
            guard !line.isEmpty, !line.hasPrefix("#") else { continue }
            let verdict = try Question(line).verdict()
            #expect(verdict.hasPrefix(beginning), "\(line)")
            lines.append("    " + verdict)
        }
        let difference = transcripts.difference(lines.joined(separator: "\n"), name)
        #expect(difference == nil)
    }

    @Test func `a kind's own field named tag must be told from the ID's tag`() throws {
        let schema: JSONValue = ["type": "object", "properties": ["tag": ["type": "string"]]]
        func verdict(_ line: String) throws -> String { try Question(line, schema, [#"{"tag":"red"}"#]).verdict() }
        for line in ["group-by tag", "where tag = '@x'", "select tag", "order-by lower(tag)"] {
            #expect(try verdict(line).contains("Write tag(id) for the first, and state->>'tag'"), "\(line)")
        }
        #expect(try verdict("group-by tag(id)") == "gives: null")
        #expect(try verdict("group-by state->>'tag'") == #"gives: "red""#)
    }

    private struct Lease: Entity {
        static let kind = "lease"
        static let commands: Commands<Self> = [:]
        var until: Moment?
        enum Event: Codable, Sendable { case taken }
        mutating func apply(_ event: Event) {}
    }

    @Test func `a moment is not compared with seconds`() throws {
        let schema = Schema.forExpressions(Lease.self)
        func verdict(_ line: String) throws -> String {
            try Question("where " + line, schema, [#"{"until":5}"#]).verdict()
        }
        for line in ["until < unixepoch('now')", "unixepoch('now') - 60 > until", "until - unixepoch('now') < 0"] {
            #expect(try verdict(line).contains("Multiply the seconds"), "\(line)")
        }
        #expect(try verdict("until < unixepoch('now') * 1000") == "gives: a")
    }

    @Test func `without a schema, fields can only be selected`() throws {
        func verdict(_ line: String) throws -> String { try Question(line, [:], [#"{"n":1}"#]).verdict() }
        #expect(try verdict("select n") == #"gives: {"n":1}"#)
        #expect(try verdict("where id = 'a' AND revision = 1") == "gives: a")
        for line in ["where n = 1", "where n IS NULL", "sum n"] {
            #expect(try verdict(line).contains("can only be selected"), "\(line)")
        }
    }

    @Test func `deep nesting is rejected without a trap`() throws {
        for (open, close) in [("(", ")"), ("NOT ", ""), ("- ", ""), ("abs(", ")"), ("", "+1"), ("", ".a")] {
            let text = String(repeating: open, count: 200) + "tip" + String(repeating: close, count: 200)
            #expect(try Question("where \(text) = 1").verdict().contains("levels deep"), "\(open) \(close)")
        }
    }

    /// Fuzzes the checker with expressions that have the right syntax, but random types.
    @Test func `SQLite evaluates whatever the checker accepts`() throws {
        var random = RandomGenerator(seed: 1)
        let leaves = """
            id tag revision state balance tip name isPaid total due paidAt token stage plan hazard holds lines labels \
            first guests 0 7 -3 2.5 'a' 'gold' 'listed' '2026-12-01' '[]' 'price' true NULL
            """.split(separator: " ")
        let forms = """
            #=#;#<#;#>=#;# IS #;# IS NOT NULL;# IN (#,#);# NOT IN #;# BETWEEN # AND #;# LIKE #;# AND #;# OR #;NOT #;\
            #+#;#*#;# - #;#/#;#%#;#||#;-#;#->>#;#.price;ifnull(#,#);iif(#,#,#);size(#);length(#);round(#*100);\
            date(#);unixepoch(#);CAST(# AS TEXT);CAST(# AS REAL);substr(#,#);abs(#)
            """.split(separator: ";")
        func expression(depth: Int) -> String {
            guard depth > 0, Int.random(in: 0..<4, using: &random) > 0 else {
                return String(leaves.randomElement(using: &random)!)
            }
            let form = forms.randomElement(using: &random)!
            return "(" + form.map { $0 == "#" ? " " + expression(depth: depth - 1) : String($0) }.joined() + ")"
        }
        var accepted = 0
        for _ in 0..<3_000 {
            let text = expression(depth: .random(in: 1...3, using: &random))
            guard (try? CheckedExpression(text, schema: Question.schema, for: .grouped)) != nil else { continue }
            accepted += 1
            #expect(try Question("group-by \(text)").verdict().hasPrefix("gives: "), "\(text)")
        }
        #expect(accepted > 300)
    }
}

/// A line of a transcript: `USE EXPRESSION [WITH PARAMETERS]`.
private struct Question {
    static let schema = Schema.forExpressions(Order.self)
    private static let samples = Order.samples.map { String(decoding: try! JSON.encode($0), as: UTF8.self) }

    private let use: ListParameter
    private let expression: String
    private let values: [String: JSONText]
    private let schema: JSONValue
    private let states: [String]

    init(_ line: String, _ schema: JSONValue = Question.schema, _ states: [String] = Question.samples) throws {
        let parts = line.components(separatedBy: " WITH ")
        let words = parts[0].split(separator: " ", maxSplits: 1).map(String.init)
        try #require(words.count == 2, "\(line)")
        use = try #require(ListParameter(rawValue: words[0]), "\(line)")
        expression = words[1]
        values = try JSON.decode([String: JSONText].self, from: Array((parts.dropFirst().first ?? "{}").utf8))
        (self.schema, self.states) = (schema, states)
    }

    /// Takes the steps of a client, and then those of a shard's leader.
    func verdict() throws -> String {
        var parameters = ExpressionParameters(values)
        let bound: String
        do throws(Failure) { bound = values.isEmpty ? expression : try parameters.bind(expression, as: use) } catch {
            return "rejected: " + error.message
        }
        let result: ListResult =
            switch use {
            case .order: .ranking(order: bound)
            case .group: .groups(by: bound)
            case .sum: .aggregate(sum: bound)
            case .min: .aggregate(min: bound)
            case .max: .aggregate(max: bound)
            default: .states
            }
        let verdict = verdict(EntitySelection([use: bound], as: result, limit: 10))
        if use == .condition {
            #expect(self.verdict(EntitySelection([use: bound], as: .revisions, limit: 10)) == verdict, "an erasure")
        }
        return verdict
    }

    private func verdict(_ selection: EntitySelection) -> String {
        var selection = selection
        selection.stateSchema = schema
        do throws(ConditionError) {
            var walk = try EntityWalk(selection)
            for (id, state) in zip(["a", "b:@x:2026-12-15", "c:@y"], states) {
                let row = EntityRow(entity: Array(id.utf8), stored: StoredState(revision: 1, state: Array(state.utf8)))
                try walk.take(row, isHidden: false, StaleStates())
            }
            return describe(walk.page(endingAt: nil))
        } catch {
            return "rejected: " + error.message.replacing("the expression cannot be used: ", with: "")
        }
    }

    private func describe(_ page: EntityPage) -> String {
        let items: [String] =
            switch use {
            case .select: page.entities.map { $0.state?.description ?? "" }
            case .group: (page.groups ?? []).map { "\($0.key)" }
            case .sum: page.aggregate.map { ["\($0.sum)"] } ?? []
            case .min: page.aggregate.map { ["\($0.min)"] } ?? []
            case .max: page.aggregate.map { ["\($0.max)"] } ?? []
            default: page.entities.map { String($0.id.prefix(1)) }
            }
        return "gives: " + (items.isEmpty ? "nothing" : items.joined(separator: ", "))
    }
}
