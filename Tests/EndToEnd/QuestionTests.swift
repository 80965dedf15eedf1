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
    }
}
