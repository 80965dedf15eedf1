import ArgumentParser
import Foundation
import HoldfastEntities
import HoldfastOperations
import HoldfastPrimitives
import TestSupport
import Testing

@testable import HoldfastCLI

@Suite(.queued) struct ArgumentTests {
    private func parse<C: ParsableCommand>(_: C.Type, _ arguments: String...) throws -> C {
        let command = try HoldfastCommand.parseAsRoot(arguments)
        return try #require(command as? C)
    }

    @Test func `an amount may be negative in either spelling`() throws {
        #expect(try parse(CounterIncrement.self, "counter", "increment", "alice", "--by", "-5").by == -5)
        #expect(try parse(CounterIncrement.self, "counter", "increment", "alice", "--by=-5").by == -5)
        #expect(try parse(CounterIncrement.self, "counter", "increment", "--by", "\(Int64.min)", "alice").by == .min)
        #expect(try parse(CounterIncrement.self, "counter", "increment", "alice").by == 1)
    }

    @Test func `an amount may follow the ID, but only once`() throws {
        #expect(try parse(CounterIncrement.self, "counter", "increment", "alice", "5").by == 5)
        #expect(try parse(CounterIncrement.self, "counter", "increment", "5").by == 1)
        #expect(throws: (any Error).self) {
            try parse(CounterIncrement.self, "counter", "increment", "alice", "5", "--by", "6")
        }
    }

    @Test(arguments: ["9223372036854775808", "-9223372036854775809", "1.5", "ten", "", "0x10", " 1"])
    func `an invalid amount is a usage error`(_ text: String) {
        #expect {
            try HoldfastCommand.parseAsRoot(["counter", "increment", "alice", "--by", text])
        } throws: { error in
            HoldfastCommand.exitCode(for: error).rawValue == 64
                && HoldfastCommand.message(for: error).contains("a whole number from \(Int64.min) to \(Int64.max)")
        }
    }

    @Test func `bench --once has no time limit unless one is given`() throws {
        #expect(try parse(BenchCommand.self, "bench").duration == .seconds(10))
        #expect(try parse(BenchCommand.self, "bench", "--once").duration > .seconds(86_400))
        #expect(try parse(BenchCommand.self, "bench", "--once", "--seconds", "3").duration == .seconds(3))
    }

    @Test func `a number outside its option's range is a usage error`() throws {
        #expect(try parse(BenchCommand.self, "bench", "--callers", "1e5").callers == 100_000)
        #expect(try parse(BenchCommand.self, "bench").callers == 256)
        #expect(try parse(SimulateCommand.self, "simulate").seeds == nil)
        #expect(try parse(SimulateCommand.self, "simulate", "--seeds", "7").seeds == 7)
        for arguments in [["bench", "--callers", "100001"], ["simulate", "--seeds", "0"], ["dev", "--nodes", "10"]] {
            #expect {
                try HoldfastCommand.parseAsRoot(arguments)
            } throws: { error in
                HoldfastCommand.exitCode(for: error).rawValue == 64
                    && HoldfastCommand.message(for: error).contains("a whole number from 1 to")
            }
        }
    }

    @Test func `a parameter is a string unless it is marked as JSON`() throws {
        let sum = try parse(
            BalanceSum<Counter>.self, "counter", "sum", "--param", "a=007", "--param", "b:=[1]", "--param", #"c=":="#)
        #expect(sum.filter.query.values.first == #"{"a":"007","b":[1],"c":"\":="}"#)
        for text in ["a", "=1", "a b=1", "a:=", #"a:=1,"b":2"#] {
            #expect(throws: (any Error).self) { try parse(BalanceSum<Counter>.self, "counter", "sum", "--param", text) }
        }
    }

    @Test func `any option can be overridden, except a condition and an erasure's selection`() throws {
        func check(_ line: String) throws {
            let words = line.split(separator: " ").map(String.init)
            try Invocation(words).checkRepeatedOptions(of: type(of: try HoldfastCommand.parseAsRoot(words)))
        }
        let erasures = ["--where", "--tag", "--prefix"].map { "entity erase counter --yes \($0) @a \($0)=@b" }
        for line in erasures + ["counter sum --where a --where b"] {
            #expect(throws: CommandFailure.self, "\(line)") { try check(line) }
        }
        try check("token create t --role read --tag @a --tag @b")
        try check("counter increment a --by 1 --by 5 --max 1 --max=9")
        try check("counter sum --where a --where a --prefix a --prefix b --timeout 1 --timeout 2")
        try check("counter load f --column id=a --column by=b")
    }

    @Test func `an id that looks like an option comes after two dashes`() throws {
        #expect(try parse(BalanceGet<Counter>.self, "counter", "get", "--", "--json").ids == ["--json"])
        #expect(!Invocation(["counter", "get", "--", "--json"]).wantsJSON)
        #expect(Invocation(["counter", "get", "x", "--json"]).wantsJSON)
    }

    @Test func `addresses come from the command line then the environment then the default`() throws {
        let named = try parse(
            BalanceGet<Counter>.self, "counter", "get", "a", "--connect", "x:1, y:2", "--connect", "z:3")
        #expect(named.cluster.addresses(environment: ["HOLDFAST_CONNECT": "e:9"]) == ["x:1", "y:2", "z:3"])
        let unnamed = try parse(BalanceGet<Counter>.self, "counter", "get", "a")
        #expect(unnamed.cluster.addresses(environment: ["HOLDFAST_CONNECT": "e:9,f:8"]) == ["e:9", "f:8"])
        #expect(unnamed.cluster.addresses(environment: [:]) == ["127.0.0.1:7400"])
        #expect(unnamed.cluster.addresses(environment: ["HOLDFAST_CONNECT": ""]) == ["127.0.0.1:7400"])
    }

    @Test func `an empty address on the command line is not the default`() throws {
        let empty = try parse(BalanceGet<Counter>.self, "counter", "get", "a", "--connect", ",")
        #expect(empty.cluster.addresses(environment: [:]) == [])
    }

    @Test(arguments: ["0", "-1", "nan", "inf", "soon", "1e300"])
    func `an invalid time is refused`(_ text: String) {
        #expect(Seconds(argument: text) == nil)
    }

    @Test func `a time may have a fraction`() {
        #expect(Seconds(argument: "0.25")?.duration == .milliseconds(250))
        #expect(Seconds(argument: "60")?.duration == .seconds(60))
    }

    @Test func `every subcommand has help`() {
        func check(_ command: any ParsableCommand.Type) {
            #expect(!command.configuration.abstract.isEmpty, "\(command)")
            for subcommand in command.configuration.subcommands { check(subcommand) }
        }
        check(HoldfastCommand.self)
    }
}

@Suite(.queued) struct PastMomentTests {
    private let now = Date(timeIntervalSince1970: 1_772_366_400.5)

    @Test(arguments: [
        ("2026-03-01T12:00:00Z", Int64(1_772_366_400_000)), ("2026-03-01T12:00:00.123Z", 1_772_366_400_123),
        ("2026-03-01T13:30:00+01:30", 1_772_366_400_000), ("2026-03-01T12:00:00.1Z", 1_772_366_400_100),
        ("2024-02-29T00:00:00Z", 1_709_164_800_000),
        ("1969-12-31T23:59:59.999Z", -1), ("2026-03-01T12:00:00.123456789Z", 1_772_366_400_123),
        ("0s", 1_772_366_400_500), ("90s", 1_772_366_310_500), ("10m", 1_772_365_800_500), ("2h", 1_772_359_200_500),
        ("3d", 1_772_107_200_500), ("2026-03-01", 1_772_323_200_000), ("2026-03-01 13:00:00+01", 1_772_366_400_000),
    ])
    func `a past moment is given as a timestamp, a date or a duration`(text: String, milliseconds: Int64) throws {
        #expect(try PastMoment(text, now: now, day: .first).time.milliseconds == milliseconds)
    }

    @Test(arguments: [
        "", "m", "10", "-10m", "10w", "1.5h", "9223372036854775807d", "3155760001s", "yesterday", "2026-02-30",
        "2026-02-30T12:00:00Z",
        "2025-02-29T12:00:00Z", "2026-03-01T24:00:00Z", "2026-03-01T12:60:00Z", "2026-13-01T12:00:00Z",
        "2026-03-01T12:00:00", "2026-03-01T12:00:00ZZ",
        "2026-03-01T12:00:00.Z", "2026-3-1T12:00:00Z", "+10m", " 10m", "2026-03-01T12:00:00+0100", "１０m",
    ])
    func `text that is neither a timestamp nor a duration is refused`(text: String) {
        #expect(throws: (any Error).self) { try PastMoment(text, now: now, day: .first) }
    }
}

@Suite(.queued) struct EverydayOptionTests {
    @Test func `a date after --at is the end of that day in UTC`() throws {
        #expect(try PastOptions.parse(["--at", "2026-03-01"]).at?.iso8601 == "2026-03-01T23:59:59.999Z")
        #expect(try PastOptions.parse(["--at", "2026-03-01T12:00:00Z"]).time?.date == nil)
        #expect(throws: (any Error).self) { try PastOptions.parse(["--at", "2026-02-30"]) }
    }

    @Test func `a parameter has one value`() throws {
        #expect(try FilterOptions.parse(["--param", "a=1", "--param", "b=1"]).parameters.count == 2)
        #expect(throws: (any Error).self) { try FilterOptions.parse(["--param", "a=1", "--param", "a=2"]) }
    }

    @Test(arguments: [
        ("http://127.0.0.1:7480", "127.0.0.1:7400"), ("https://user:secret@db.example/v1", "db.example:7400"),
        ("a:7400,http://[::1]:7480/", "[::1]:7400"),
    ])
    func `a URL after --connect gets the address to use instead`(url: String, address: String) throws {
        let options = try ClusterOptions.parse(["--connect", url])
        let failure = #expect(throws: CommandFailure.self) { try options.seeds() }
        #expect(failure?.kind == .usage && failure?.message.hasSuffix("that is \(address).") == true)
    }
}

@Suite(.queued) struct UnknownCommandTests {
    @Test(arguments: ["certificates", "crash-test", "init", "counter"])
    func `a command that holdfast alone has is distinguished from a typing error`(word: String) {
        let unknown = UnknownCommand(word: word, group: "bank", commands: ["node", "entity"])
        #expect(unknown.message.contains("`swift run holdfast \(word)`"))
    }

    @Test(arguments: [
        ("status", "cluster status"), ("backup", "cluster backup"), ("cluster restore", "journal restore"),
        ("history", "counter history"), ("counter reset", "counter set ID 0"),
        ("INCR hits", "counter increment ID"), ("TTL hits", "counter ttl"),
    ])
    func `a guess gets the right command first`(guess: String, command: String) {
        let unknown = UnknownCommand.find(guess.components(separatedBy: " "), below: HoldfastCommand.configuration)
        #expect(unknown?.message.contains("did you mean `holdfast \(command)`") == true, "\(unknown?.message ?? "")")
    }

    /// The advice for these arguments, which must be wrong.
    private func advice(on arguments: [String]) throws -> String? {
        if let unknown = UnknownCommand.find(arguments, below: HoldfastCommand.configuration) { return unknown.message }
        let error = try #require(throws: (any Error).self, "\(arguments)") {
            try HoldfastCommand.parseAsRoot(arguments)
        }
        return Guesses.advice(on: arguments, rejectedWith: HoldfastCommand.message(for: error))
    }

    @Test func `each guess in the table is wrong, and leads to a call that is right`() throws {
        let values = ["N": "5", "SECONDS": "60", "HOST:PORT": "127.0.0.1:1", "'balance": "balance"]
        // `crash-test` is in a module above this one, and `counter set` judges its words when it runs.
        for row in Guesses.table where row.commands != ["crash-test"] {
            let call = row.call.components(separatedBy: " ").filter { $0 != "desc'" }.map { values[$0] ?? $0 }
            #expect(throws: Never.self, "\(row.call)") { try HoldfastCommand.parseAsRoot(call) }
            for command in row.commands where command != "counter set" {
                let words = command.split(separator: " ").map(String.init)
                let id = ["counter increment", "counter get"].contains(command) ? ["hits"] : []
                for word in row.words {
                    let advice = try advice(on: words + id + [word, "7"])
                    #expect(advice?.contains("`holdfast \(row.call)`") == true, "\(command) \(word): \(advice ?? "")")
                }
            }
        }
    }

    @Test func `a word of the table gets no advice if another one is wrong`() throws {
        #expect(try advice(on: ["counter", "increment", "ex", "--mx", "5"]) == nil)
    }

    @Test func `an unknown command gets a suggestion and the list of commands`() {
        let unknown = UnknownCommand(word: "nodde", group: "bank", commands: ["node", "entity"])
        #expect(unknown.message.contains("did you mean node?") && unknown.message.contains("node, entity"))
    }
}
