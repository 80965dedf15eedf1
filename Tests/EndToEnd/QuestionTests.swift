import HoldfastJSON
import HoldfastProcesses
import Testing

extension EndToEnd {
    /// Sorted lists, aggregates, states at a time and erasing many entities on the command line.
    @Suite struct Questions {
        @Test func `counters are summed, ranked, read at a time and erased, also after a restart`() async throws {
            try await Stage.run { stage in
                var node = try await stage.startOne()
                for (id, by) in [("a1", Int64(5)), ("a2", 7), ("b", 6)] {
                    _ = try await stage.increment(id, by: by, at: node)
                }
                node.kill()
                _ = await node.waitForExit()
                node = try await stage.restart(node)
                func expect(_ command: String, _ text: String, exit: Int32 = 0) async throws {
                    let words = command.split(separator: " ").map { $0 == "''" ? "" : $0.replacing("+", with: " ") }
                    let result = try await stage.run(words.map(String.init), at: node)
                    let isShown = exit == 0 ? result.output == text + "\n" : result.errors.contains(text)
                    #expect(result.exit == .code(exit) && isShown, "\(command): \(result)")
                }
                try await expect("counter sum --prefix a", "12")
                try await expect("entity aggregate counter", "3")
                try await expect("entity aggregate counter --max balance --count --min id", "3\t\"a1\"\t7")
                try await expect("entity aggregate counter --sum balance --json", #"{"count":3,"sum":18}"#)
                try await expect("counter sum --group-by substr(id,1,1)", "a\t12\nb\t6")
                try await expect("entity aggregate counter --group-by balance>5", "0\t1\n1\t2")
                try await expect("counter sum --prefix b --prefix a", "12")
                try await expect("counter sum --where 0 --where 1", "given twice", exit: 64)
                try await expect("counter sum --prefix ''", "is empty", exit: 64)
                try await expect(
                    "entity list counter --order-by balance+desc --limit 2 --select (revision)", "a2\t1\t1\nb\t1\t1")
                try await expect("entity list counter --order-by balance", "needs a --limit", exit: 64)

                try await expect("counter get a1 b --at 1d", "a1\t0\nb\t0")
                try await expect("counter get a1 --at 9999-01-01T00:00:00Z", "5")
                try await expect("entity get counter a1 --at 2020-01-01T00:00:00Z", #"{"balance":0}"#)
                try await expect("entity get nothing a1 --at 1d", "nothing", exit: 66)

                try await expect("entity erase counter --prefix a", "--yes --count 2", exit: 64)
                try await expect("entity erase counter --where 6<balance", "1 of 3 entities match", exit: 64)
                try await expect("entity erase counter --where balance>6", #"a2  {"balance":7}"#, exit: 64)
                try await expect("entity erase counter --yes", "name one entity", exit: 64)
                try await expect("entity erase counter b --prefix a --yes", "name one entity", exit: 64)
                try await expect("entity erase counter --prefix '' --where true --yes", "is empty", exit: 64)
                try await expect("entity erase counter --prefix a --yes --count 1", "2 entities match, not 1", exit: 65)
                try await expect("entity erase counter --prefix a --yes --wait", "2 of 3 entities match\n2 erased")
                try await expect("entity erase counter --prefix a --yes", "0 of 1 entity matches\n0 erased")
                try await expect("counter sum", "6")
                try await expect("counter get a1 --at 1d", "was erased", exit: 65)
            }
        }

        @Test func `a ledger's earlier balance equals that of its replayed state`() async throws {
            try await Stage.run { stage in
                let node = try await stage.startOne()
                func output(_ command: String) async throws -> JSONValue {
                    let result = try await stage.run(command.split(separator: " ").map(String.init), at: node)
                    try #require(result.exit == .code(0), "\(command): \(result)")
                    return try JSONValue.parse(Array(result.output.utf8))
                }
                let steps: [(command: String, balance: Int64)] = [
                    ("add a 100", 100), ("reserve a one --by -30", 100), ("reserve a two --by -20", 100),
                    ("settle a one --by -7", 93), ("release a two", 93), ("add a 1", 94),
                ]
                for step in steps { _ = try await output("ledger \(step.command) --json") }
                for (revision, step) in steps.enumerated() {
                    let event = try await output("events list ledger a --after \(revision) --limit 1 --json")
                    let time = try #require(event["recordedAt"]?.string)
                    let searched = try await output("ledger get a --at \(time) --json")
                    let replayed = try await output("entity get ledger a --at \(time) --json")
                    #expect(searched["value"] == .integer(step.balance), "\(step.command)")
                    #expect(searched["value"] == replayed["state"]?["balance"], "\(step.command)")
                    #expect(searched["revision"] == replayed["revision"], "\(step.command)")
                }
            }
        }
    }
}
