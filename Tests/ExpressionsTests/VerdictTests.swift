import Foundation
import HoldfastEntities
import HoldfastExpressions
import HoldfastJSON
import HoldfastProtocol
import HoldfastSchemas
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastQueries

/// Users' scripts rely on the checker's rules, so a difference in this transcript needs an entry in the changelog.
@Suite(.queued) struct VerdictTests {
    @Test func `every expression has its recorded verdict`() throws {
        let transcripts = Transcripts()
        var lines: [String] = []
        for line in try transcripts.text("verdicts").components(separatedBy: "\n") where !line.hasPrefix(" ") {
            lines.append(line)
            guard !line.isEmpty, !line.hasPrefix("#") else { continue }
            lines.append("    " + (try Question(line).verdict()))
        }
        let difference = transcripts.difference(lines.joined(separator: "\n"), "verdicts")
        #expect(difference == nil)
    }
}

/// A line of the transcript: `KIND USE EXPRESSION [WITH PARAMETERS]`.
private struct Question {
    private enum Use: String {
        case condition = "where"
        case order = "order-by"
        case group = "group-by"
        case erase, select, sum, min, max
    }

    private let kind: SampleKind
    private let use: Use
    private let expression: String
    private let values: [String: JSONText]

    init(_ line: String) throws {
        let parts = line.components(separatedBy: " WITH ")
        let words = parts[0].split(separator: " ", maxSplits: 2).map(String.init)
        try #require(words.count == 3, "\(line)")
        kind = try #require(try SampleKind(named: words[0]), "\(line)")
        use = try #require(Use(rawValue: words[1]), "\(line)")
        expression = words[2]
        values = try JSON.decode([String: JSONText].self, from: Array((parts.dropFirst().first ?? "{}").utf8))
    }

    /// Takes the steps of a client, and then those of a shard's leader.
    func verdict() throws -> String {
        do {
            var parameters = ExpressionParameters(values)
            let bound = try parameters.bind(expression, as: ListParameter(rawValue: use.rawValue) ?? .condition)
            let text = CheckedExpression(bound).text
            if use == .erase, text.mayMeanList { return "rejected: it may mean a list" }
            if use == .erase, text.mayExcludeJoinedList { return "rejected: it may exclude a joined list" }
            var selection = selection(of: [.condition, .erase].contains(use) ? text.sql : bound)
            selection.stateMembers = kind.members
            selection.stateSchema = kind.schema
            var walk = try EntityWalk(selection)
            for (id, state) in zip(["a", "b", "c"], kind.states) {
                let row = EntityRow(entity: Array(id.utf8), stored: StoredState(revision: 1, state: state))
                try walk.take(row, isHidden: false, StaleStates())
            }
            return describe(walk.page(endingAt: nil))
        } catch let error as ConditionError {
            return "rejected: " + error.message.replacing("the expression cannot be used: ", with: "")
        } catch let failure as Failure {
            return "rejected: " + failure.message
        }
    }

    private func selection(of sql: String) -> EntitySelection {
        let (query, result): (ListQuery, ListResult) =
            switch use {
            case .condition: ([.condition: sql], .states)
            case .erase: ([.condition: sql], .revisions)
            case .select: ([.select: sql], .states)
            case .order: ([:], .ranking(order: sql))
            case .group: ([:], .groups(by: sql))
            case .sum: ([:], .aggregate(sum: sql))
            case .min: ([:], .aggregate(min: sql))
            case .max: ([:], .aggregate(max: sql))
            }
        return EntitySelection(query, as: result, limit: 10)
    }

    private func describe(_ page: EntityPage) -> String {
        let items: [String] =
            switch use {
            case .condition, .erase, .order: page.entities.map(\.id)
            case .select: page.entities.map { $0.state?.description ?? "" }
            case .group: (page.groups ?? []).map { "\($0.key)" }
            case .sum: page.aggregate.map { ["\($0.sum)"] } ?? []
            case .min: page.aggregate.map { ["\($0.min)"] } ?? []
            case .max: page.aggregate.map { ["\($0.max)"] } ?? []
            }
        return "gives: " + (items.isEmpty ? "nothing" : items.joined(separator: ", "))
    }
}

/// The states of the entities a, b and c, and what a leader knows about their kind.
private struct SampleKind {
    var members: [String]?
    var schema: JSONValue?
    var states: [[UInt8]]

    init?(named name: String) throws {
        states = try Order.samples.map { try JSON.encode($0) }
        switch name {
        case "typed": (members, schema) = (KindForm(Order.self).stateMembers, Schema.forExpressions(Order.self))
        case "named": members = Mirror(reflecting: Order()).children.compactMap(\.label)
        case "unknown": break
        default: return nil
        }
    }
}
