import Foundation
import Holdfast
import HoldfastCLI
import HoldfastCrashTesting
import HoldfastProcesses
import HoldfastTesting
import TestSupport
import Testing

@testable import HoldfastExamples

extension EndToEnd {
    /// Holds the trait, so that the suite within reads as the tutorial shows it.
    @Suite(.crashTestMinimum(faults: 2, commands: 100)) struct FirstEntity {}
}

extension EndToEnd.FirstEntity {
    @Suite struct BankAccountFaultTests {
        let workload = Workload<BankAccount> { random in
            let cents = Int64.random(in: 1...100, using: &random)
            switch Int.random(in: 0..<4, using: &random) {
            case 0: return BankAccount.Withdraw(cents: cents)
            case 1: return BankAccount.Transfer(to: "c\(Int.random(in: 0..<4, using: &random))", cents: cents)
            default: return BankAccount.Deposit(cents: cents)
            }
        } query: { _ in
            BankAccount.Balance()
        } invariant: { account in
            account.balance >= 0 && account.inFlight >= 0
        }

        @Test func `every simulated fault leaves the accounts in order`() async throws {
            let summary = try await workload.simulate(seeds: 1...10)
            #expect(summary.operations > 500)
        }

        @Test func `no cent is lost or made under kill -9`() async throws {
            let summary = try await workload.crashTest(program: builtProgram("holdfast-examples"), for: .seconds(6))
            #expect(summary.replies > 0 && summary.refusals > 0 && summary.answers > 0)
            #expect(!summary.faults.isEmpty)
        }
    }
}

extension EndToEnd {
    /// The examples as programs.
    @Suite(.crashTestMinimum(faults: 1, commands: 150)) struct ExamplePrograms {
        @Test(.long, .crashTestMinimum(faults: 5, commands: 100))
        func `no article is lost or created when nodes stop, are cut off or die while writing`()
            async throws
        {
            let workload = Workload<ShoppingCart> { random in
                let quantity = Int.random(in: 1...9, using: &random)
                if Int.random(in: 0..<3, using: &random) == 0 {
                    return ShoppingCart.Remove(article: "tea", quantity: quantity)
                }
                return ShoppingCart.Add(article: "tea", quantity: quantity)
            } invariant: { cart in
                cart.quantities.values.allSatisfy { (1...ShoppingCart.quantityMax).contains($0) }
            }
            let faults: [CrashFault] = [.pause, .terminate, .point, .cut, .delay]
            let summary = try await workload.crashTest(
                program: builtProgram("holdfast-examples"), for: .seconds(8), faults: faults)
            #expect(summary.replies > 0 && summary.refusals > 0 && summary.answers > 0)
            #expect(summary.faults.values.reduce(0, +) > 0)
        }

        @Test(.long) func `the examples' crash test moves money and lets orders expire under kill -9`() async throws {
            try await Stage.run { stage in
                let run = try await stage.run(
                    ["crash-test", "--seconds", "6", "--json"],
                    environment: CrashTestMinimum(faults: 3, commands: 200).environment,
                    executable: builtProgram("holdfast-examples"))
                #expect(run.exit == .code(0), "\(run)")
                for part in ["transfers", "ordersPaid", "ordersExpired", "entriesCompared"] {
                    #expect(!run.output.contains("\"\(part)\":0"), "\(run)")
                }
                let wrong = try await stage.run(
                    ["crash-test", "--faults", "kil"], executable: builtProgram("holdfast-examples"))
                #expect(wrong.exit == .code(64) && wrong.errors.contains("there is no fault “kil”"), "\(wrong)")
            }
        }

        @Test func `an invariant over several kinds is checked at the end, and reported with the other results`()
            async throws
        {
            let accounts = Workload<BankAccount> { _ in
                BankAccount.Deposit(cents: 1)
            } invariant: { _ in
                true
            }
            let carts = Workload<ShoppingCart> { _ in
                ShoppingCart.Add(article: "tea", quantity: 1)
            } invariant: { _ in
                true
            }
            let both = MixedWorkload(accounts, carts) { history in
                let cents = try history.states(of: BankAccount.self).values.reduce(0) { $0 + $1.balance }
                let events = try history.events(of: ShoppingCart.self)
                return ["\(cents > 0) \(events.isEmpty) \(events.contains { $0.isOwn })"]
            }
            let failure = await #expect(throws: CrashTestFailure.self) {
                // The name alone finds the program beside the tests.
                try await both.crashTest(program: "holdfast-examples", nodes: 1, for: .seconds(1), faults: [.pause])
            }
            let failed = try #require(failure)
            #expect(failed.findings == ["true false false"])
            try FileManager.default.removeItem(atPath: failed.folder)
        }

        @Test func `a broken invariant is detected, and the nodes' folders are kept`() async throws {
            let workload = Workload<BankAccount> { _ in
                BankAccount.Deposit(cents: 1)
            } invariant: {
                $0.balance < 3
            }
            let failure = await #expect(throws: CrashTestFailure.self) {
                try await workload.crashTest(
                    program: builtProgram("holdfast-examples"), nodes: 1, for: .seconds(1), faults: [.pause], seed: 5)
            }
            let failed = try #require(failure)
            #expect(
                failed.findings.first?.contains("the invariant does not hold at revision 3: {\"balance\":3,") ?? false,
                "\(failed)")
            #expect(failed.seed == 5)
            #expect(FileManager.default.fileExists(atPath: failed.folder + "/node1/journal.db"))
            try FileManager.default.removeItem(atPath: failed.folder)
        }

        @Test func `an operator lists pending work, cancels a timer, and drops an undeliverable effect`()
            async throws
        {
            try await Stage.run { stage in
                var launch = try stage.launch("node1")
                launch.executable = try builtProgram("holdfast-examples")
                // No server listens there.
                launch.environment["HOLDFAST_EXAMPLES_WEBHOOK"] =
                    "http://127.0.0.1:\(try FreePorts.pick(1)[0])/receipts"
                let node = try await stage.start(launch)
                func run(_ words: String...) async throws -> (exit: HoldfastProcesses.ExitStatus?, output: String) {
                    var call = ChildProcess.Launch(
                        executable: launch.executable, arguments: words + ["--connect", node.address],
                        errorFile: "\(stage.folder)/words.err")
                    call.environment = [:]
                    let child = try ChildProcess.start(call)
                    return (await child.waitForExit(timeout: hangLimit), child.output)
                }
                let order = #"{"items":[{"sku":"tea","quantity":1,"cents":300}],"expiresAfterMilliseconds":900000}"#
                #expect(try await run("entity", "send", "order", "o1", "place", order).output == "300\n")
                let timers = try await run("entity", "timers", "order", "o1")
                #expect(timers.output.hasPrefix("expiry\t") && timers.output.hasSuffix("\texpire\n"), "\(timers)")
                #expect(try await run("entity", "timers", "order", "o1", "--cancel", "expiry").exit == .code(0))
                #expect(try await run("entity", "timers", "order", "o1").output == "")
                #expect(try await run("entity", "timers", "order", "o1", "--cancel", "expiry").exit == .code(66))
                #expect(try await run("entity", "send", "order", "o1", "pay", #"{"cents":300}"#).exit == .code(0))
                let list = try await run("outbox", "list", "--kind", "order").output
                let id = String(list.prefix { $0 != "\t" })
                #expect(list.contains("\torder/o1\treceipt\t"), "\(list)")
                #expect(try await run("outbox", "retry", id).exit == .code(65), "it is tried again by itself")
                #expect(try await run("outbox", "retry", "--all").output == "tried again: 0\n")
                #expect(try await run("outbox", "retry").exit == .code(64))
                #expect(try await run("outbox", "retry", id, "--handler", "receipt").exit == .code(64))
                #expect(try await run("outbox", "drop", id).exit == .code(64))
                #expect(try await run("outbox", "drop", id, "--yes").exit == .code(0))
                #expect(try await run("outbox", "list").output == "")
                #expect(try await run("outbox", "drop", id, "--yes").exit == .code(66))
            }
        }

        @Test func `the effects of a paused handler wait across a restart, and run once it is resumed`() async throws {
            try await Stage.run { stage in
                let hook = try Receiver()
                defer { hook.stop() }
                var launch = try stage.launch("node1")
                launch.executable = try builtProgram("holdfast-examples")
                launch.environment["HOLDFAST_EXAMPLES_WEBHOOK"] = "http://127.0.0.1:\(hook.port)/receipts"
                var node = try await stage.start(launch)
                func run(_ words: String...) async throws -> Stage.Result {
                    try await stage.run(words, at: node, executable: launch.executable)
                }
                #expect(
                    try await run("entity", "send", "order", "o1", "place", Self.order(expiresAfter: 900_000)).line
                        == "300")
                #expect(try await run("effects", "pause", "reciept").exit == .code(66))
                #expect(try await run("effects", "pause", "receipt").exit == .code(0))
                #expect(try await run("entity", "send", "order", "o1", "pay", #"{"cents":300}"#).exit == .code(0))
                node.kill()
                _ = await node.waitForExit()
                node = try await stage.restart(node)
                // Longer than an effect takes if it is not paused.
                try await Task.sleep(for: .seconds(1))
                let list = try await run("effects", "list", "--json")
                #expect(list.line == #"{"name":"receipt","nodes":[1],"waiting":1,"paused":true}"#)
                #expect(try await run("outbox", "list", "--json").output.contains(#""attempts":0,"parked":null"#))
                #expect(try await run("effects", "resume", "receipt").exit == .code(0))
                try await wait("an empty outbox") { try await run("outbox", "list").output.isEmpty }
                #expect(
                    try await run("effects", "list", "--json").line
                        == #"{"name":"receipt","nodes":[1],"waiting":0,"paused":false}"#)
            }
        }

        @Test func `timers that were due before a restore stay held, also across a kill, and later ones fire`()
            async throws
        {
            try await Stage.run { stage in
                let executable = try builtProgram("holdfast-examples")
                func start(_ name: String, environment: [String: String] = [:]) async throws -> ChildNode {
                    var launch = try stage.launch(name)
                    launch.environment = environment
                    launch.executable = executable
                    return try await stage.start(launch)
                }
                func run(_ words: String..., at node: ChildNode?) async throws -> Stage.Result {
                    try await stage.run(words, at: node, executable: executable)
                }
                func wait(for wanted: String, in words: [String], at node: ChildNode) async throws {
                    let found = try await eventually {
                        try await stage.run(words, at: node, executable: executable).output
                    } until: {
                        $0.contains(wanted)
                    }
                    #expect(found.contains(wanted), "\(words): \(found)")
                }
                // This node's clock is a day behind, so its timer of an hour is due everywhere else.
                let offset = stage.folder + "/clock"
                try withUnsafeBytes(of: Int64(-86_400_000)) { try Data($0).write(to: URL(fileURLWithPath: offset)) }
                let first = try await start("node1", environment: ["HOLDFAST_CLOCK_OFFSET_FILE": offset])
                #expect(
                    try await run(
                        "entity", "send", "order", "old", "place", Self.order(expiresAfter: 3_600_000), at: first
                    )
                    .line == "300")
                let backup = stage.folder + "/backup.db"
                #expect(
                    try await run("journal", "backup", "--data", first.launch.data, "--to", backup, at: nil).exit
                        == .code(0))
                #expect(
                    try await run("entity", "get", "order", "old", at: first).output.contains(#""status":"placed""#),
                    "the backup has the timer")
                let data = stage.folder + "/restored"
                #expect(try await run("journal", "restore", "--from", backup, "--data", data, at: nil).exit == .code(0))

                var node = try await start("restored")
                let held = #""heldTimers":{"count":1,"since":""#
                for _ in 0..<2 {
                    try await wait(for: held, in: ["cluster", "status", "--json"], at: node)
                    node.kill()
                    _ = await node.waitForExit()
                    node = try await stage.restart(node)
                }
                _ = try await run("entity", "send", "order", "new", "place", Self.order(expiresAfter: 1), at: node)
                try await wait(for: #""status":"expired""#, in: ["entity", "get", "order", "new"], at: node)
                #expect(try await run("entity", "get", "order", "old", at: node).output.contains(#""status":"placed""#))
                #expect(try await run("cluster", "status", at: node).output.contains("1 suspended since the restore"))
                #expect(try await run("timers", "release", at: node).line == "timers released: 1")
                try await wait(for: #""status":"expired""#, in: ["entity", "get", "order", "old"], at: node)
                #expect(try await !run("cluster", "status", at: node).output.contains("held"))
                #expect(try await run("timers", "release", "--json", at: node).line == #"{"released":0}"#)
            }
        }

        @Test func `an application has the operators' commands, and uses its own name in messages`() async throws {
            try await Stage.run { stage in
                var launch = try stage.launch("node1")
                launch.executable = try builtProgram("holdfast-examples")
                launch.httpPort = try FreePorts.pick(1)[0]
                let node = try await stage.start(launch)
                let shards = try await stage.run(["cluster", "shards", "--json"], at: node)
                for kind in ["account", "cart", "limiter"] { #expect(shards.output.contains("\(kind)/9"), "\(shards)") }
                let help = try ChildProcess.start(
                    ChildProcess.Launch(
                        executable: launch.executable, arguments: ["--help"], errorFile: "\(stage.folder)/help.err"))
                #expect(await help.waitForExit(timeout: hangLimit) == .code(0))
                #expect(help.output.contains("USAGE: holdfast-examples <subcommand>"), "\(help.output)")
                #expect(!help.output.contains("counter"))
            }
        }

        @Test func `an application's entities are used and managed from the command line, like counters`() async throws
        {
            try await Stage.run { stage in
                let settings = stage.folder + "/settings.json"
                try Data(#"{"checkpoint-entries": 1}"#.utf8).write(to: URL(fileURLWithPath: settings))
                var launch = try stage.launch("node1", arguments: ["--config", settings])
                launch.executable = try builtProgram("holdfast-examples")
                let node = try await stage.start(launch)
                func run(_ arguments: String...) async throws -> Stage.Result {
                    try await stage.run(arguments, at: node, executable: launch.executable)
                }
                let deposit = ["entity", "send", "account", "alice", "deposit"]
                #expect(
                    try await run("entity", "get", "account", "alice", "--json").output.contains(
                        #""state":{"balance":0,"isClosed":false,"inFlight":0},"revision":0"#))
                let first = try await stage.run(
                    deposit + [#"{"cents": 500}"#, "--request-id", "k1"], at: node, executable: launch.executable)
                #expect(first.exit == .code(0) && first.output == "500\n", "\(first)")
                let again = try await stage.run(
                    deposit + [#"{"cents": 500}"#, "--request-id", "k1", "--json"], at: node,
                    executable: launch.executable)
                #expect(
                    again.output.contains(
                        #""kind":"account","entity":"alice","reply":500,"requestID":"k1","receipt":{"shard":"account/"#),
                    "\(again)")
                for (arguments, code, words) in [
                    (
                        ["entity", "send", "account", "alice", "withdraw", #"{"cents": 501}"#], Int32(65),
                        "there are only 500 cents"
                    ),
                    (deposit + [#"{"cents": 1}"#, "--request-id", "k1"], 65, "used this idempotency key"),
                    (deposit + ["{"], 64, "deposit cannot be read"),
                    (["entity", "send", "account", "alice", "rob"], 66, "rob"),
                    (["entity", "get", "acount", "alice"], 66, "acount"),
                    (["entity", "get", "account", ""], 64, "1 to 512 bytes"),
                ] {
                    let refused = try await stage.run(arguments, at: node, executable: launch.executable)
                    #expect(refused.exit == .code(code) && refused.errors.contains(words), "\(arguments): \(refused)")
                }
                #expect(
                    try await run("entity", "get", "account", "alice").output
                        == #"{"balance":500,"isClosed":false,"inFlight":0}"# + "\n")
                let lines = stage.folder + "/lines"
                try Data(
                    "send account alice withdraw {\"cents\": 120}\nstate account alice\nevents account alice\nget alice\n"
                        .utf8
                )
                .write(to: URL(fileURLWithPath: lines))
                let shell = try ChildProcess.start(
                    ChildProcess.Launch(
                        executable: "/bin/sh",
                        arguments: ["-c", "exec '\(launch.executable)' shell --connect \(node.address) < '\(lines)'"],
                        errorFile: "\(stage.folder)/shell.err"))
                #expect(await shell.waitForExit(timeout: hangLimit) == .code(64), "there are no counters here")
                #expect(
                    shell.output.hasPrefix("380\n{\"balance\":380,\"isClosed\":false,\"inFlight\":0}\n")
                        && shell.output.contains(#"withdrawn {"cents":120}"#), "\(shell.output)")
                // Rebuilds every state of the application's kinds after a checkpoint.
                let sound = try await eventually {
                    let verified = try await stage.run(
                        ["journal", "verify", "--data", launch.data], executable: launch.executable)
                    #expect(verified.exit == .code(0), "\(verified)")
                    return verified.output
                } until: {
                    $0.contains(", 1 of them compared with their events")
                }
                #expect(sound.contains(", 1 of them compared with their events"), "\(sound)")
            }
        }

        /// All steps together: two owners, a receiver that refuses at first, a timer that fires after its node has
        /// restarted, and an effect that is retried with the same id.
        @Test func `money moves once, an order expires by itself, and a receipt is delivered, no matter who is killed`()
            async throws
        {
            try await Stage.run { stage in
                let hook = try Receiver()
                defer { hook.stop() }
                let executable = try builtProgram("holdfast-examples")
                var nodes: [ChildNode] = []
                for number in 1...3 {
                    var launch = try stage.launch(
                        "node\(number)", arguments: nodes.isEmpty ? [] : ["--seed", nodes[0].address])
                    launch.executable = executable
                    launch.environment = ["HOLDFAST_EXAMPLES_WEBHOOK": "http://127.0.0.1:\(hook.port)/receipts"]
                    nodes.append(try await stage.start(launch))
                }
                // Before that, a shard may have too few replicas to lose one.
                let settled = try await stage.run(["cluster", "wait", "3", "--settled"], at: nodes[0])
                #expect(settled.exit == .code(0), "\(settled)")
                func send(_ arguments: String...) async throws -> String {
                    let result = try await stage.run(
                        ["entity", "send"] + arguments, at: nodes[0], executable: executable)
                    #expect(result.exit == .code(0), "\(arguments): \(result)")
                    return result.line
                }
                func waitFor(_ kind: String, _ id: String, _ wanted: String) async throws {
                    let found = try await eventually {
                        try await stage.run(["entity", "get", kind, id], at: nodes[0], executable: executable).line
                    } until: {
                        $0.contains(wanted)
                    }
                    #expect(found.contains(wanted), "\(kind)/\(id) is \(found)")
                }
                #expect(try await send("account", "alice", "deposit", #"{"cents":500}"#) == "500")
                _ = try await send("account", "carol", "close", "{}")
                #expect(try await send("order", "late", "place", Self.order(expiresAfter: 1_500)) == "300")
                #expect(try await send("order", "paid", "place", Self.order(expiresAfter: 900_000)) == "300")
                for _ in 0..<5 { _ = try await send("account", "alice", "transfer", #"{"to":"bob","cents":20}"#) }
                nodes[1].kill()
                _ = try await send("account", "alice", "transfer", #"{"to":"carol","cents":50}"#)
                _ = try await send("order", "paid", "pay", #"{"cents":300}"#)
                try await waitFor("account", "bob", #"{"balance":100,"#)
                let events = try await stage.run(
                    ["events", "list", "account", "bob", "--json"], at: nodes[0], executable: executable
                ).output
                #expect(events.contains(#""caller":"account/""#), "\(events)")
                try await waitFor("account", "alice", #"{"balance":400,"isClosed":false,"inFlight":0}"#)
                try await waitFor("order", "late", #""status":"expired""#)
                let (first, second) = try #require(await hook.requests())
                #expect(first.contains(#"{"order":"paid","cents":300}"#))
                #expect(
                    Receiver.id(in: first) != nil && Receiver.id(in: first) == Receiver.id(in: second),
                    "one id for both attempts")
            }
        }

        private static func order(expiresAfter milliseconds: Int) -> String {
            #"{"items":[{"sku":"tea","quantity":2,"cents":150}],"expiresAfterMilliseconds":\#(milliseconds)}"#
        }

        @Test func `asking for a program that was not built throws an error`() {
            #expect(throws: (any Error).self) { try builtProgram("no-such-program") }
        }
    }
}
