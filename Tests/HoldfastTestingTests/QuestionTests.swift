import Holdfast
import HoldfastEntities
import HoldfastJSON
import HoldfastLedger
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastTesting
import Synchronization
import TestSupport
import Testing

@testable import HoldfastClient

/// Aggregates, sorted lists, states at a time, and erasing many entities, through a client.
@Suite(.queued, .endsIfHung) struct QuestionTests {
    private func code(_ body: () async throws -> Any) async -> Failure.Code? {
        await #expect(throws: Failure.self) { _ = try await body() }?.code
    }

    private func fill(_ counters: EntityCollection<Counter>, _ balances: [(String, Int64)]) async throws {
        try await withThrowingDiscardingTaskGroup { group in
            for (id, balance) in balances {
                group.addTask { try await counters[id].send(Counter.Increment(by: balance)) }
            }
        }
    }

    /// The counters of a cluster, through something that may answer requests in its place.
    private func counters(
        behind real: EntityCollection<Counter>, _ intercept: @escaping @Sendable (ShardQuestion) async -> Response?
    ) -> EntityCollection<Counter> {
        EntityCollection(channel: Intercepted(real: real.channel, intercept: intercept), timeout: real.timeout)
    }

    @Test func `aggregates and the top ten span all shards`() async throws {
        try await TestCluster.run(nodes: 1, kinds: [Counter.self], shards: 10) { cluster in
            let counters = try await cluster.entities(Counter.self)
            #expect(try await counters.sum(of: "balance") == 0)
            #expect(try await counters.minimum(of: "balance", as: Int64.self) == nil)
            try await fill(counters, (1...31).map { ("acme:2026-12-\($0)", Int64($0)) } + [("b", 31), ("B", 31)])

            let used = try await counters.sum(of: "balance", prefix: "acme:2026-12")
            let topTen = try await counters.list(orderBy: "balance desc", limit: 10)
            #expect(used == 496 && topTen.map(\.state.balance) == [31, 31, 31, 30, 29, 28, 27, 26, 25, 24])
            #expect(topTen.prefix(3).map(\.id) == ["B", "acme:2026-12-31", "b"])
            #expect(try await counters.count(matching: "state->>'balance' > 29") == 4)
            #expect(try await counters.minimum(of: "id", as: String.self) == "B")
            #expect(try await counters.maximum(of: "balance", as: Int.self, matching: "state->>'balance' < 9") == 8)
            let doubled = try await counters.list(
                select: "state->>'balance' * 2", as: Int.self, orderBy: "balance", limit: 2)
            #expect(doubled.map(\.state) == [2, 4])
            #expect(await code { try await counters.list(orderBy: "balance", limit: 1_025) } == .malformed)
            #expect(await code { try await counters.sum(of: "") } == .malformed)

            try await fill(counters, [("big1", .max), ("big2", 1)])
            #expect(await code { try await counters.sum(of: "balance", prefix: "big") } == .badExpression)
            try await fill(counters, [("big3", -2)])
            #expect(try await counters.sum(of: "balance", prefix: "big") == .max - 1)
            try await counters["big1"].erase()
            #expect(try await counters.sum(of: "balance", prefix: "big") == -1)
        }
    }

    @Test func `a bill has each customer's month`() async throws {
        try await TestCluster.run(nodes: 1, kinds: [Counter.self], shards: 10) { cluster in
            let counters = try await cluster.entities(Counter.self)
            try await fill(
                counters,
                [("acme:2026-11-30", 9), ("acme:2026-12-01", 40), ("acme:2026-12-02", 2), ("zeta:2026-12-02", 7)])
            let bill = try await counters.groups(
                by: "substr(id, 1, instr(id, ':') - 1)", as: String.self, sum: "balance",
                matching: "id GLOB '*:2026-12-*'"
            )
            #expect(bill.map(\.key) == ["acme", "zeta"] && bill.map(\.sum) == [42, 7])
        }
    }

    @Test func `groups span all shards, and each has an exact sum`() async throws {
        try await TestCluster.run(nodes: 1, kinds: [Counter.self], shards: 10) { cluster in
            let counters = try await cluster.entities(Counter.self)
            // Swift calls the last two equal, but they are different customers.
            let customers = ["acme", "e\u{301}", "\u{E9}"]
            try await fill(counters, customers.flatMap { name in (1...20).map { ("\(name):\($0)", Int64($0)) } })
            try await counters["acme:20"].erase()

            let bill = try await counters.groups(
                by: "substr(id, 1, instr(id, ':') - 1)", as: String.self, sum: "balance")
            #expect(bill.map { Array($0.key.utf8) } == customers.map { Array($0.utf8) })
            #expect(bill.map(\.sum) == [190, 210, 210] && bill.map(\.count) == [19, 20, 20])
            let parity = try await counters.groups(
                by: "iif(balance % 2 = 1, 1, NULL)", as: Int?.self, max: "balance")
            #expect(parity.map(\.key) == [1, nil] && parity.map(\.max) == [19, 20])
            #expect(await code { try await counters.groups(by: "id", as: Int.self) } == .unreadableReply)
            #expect(await code { try await counters.groups(by: "", as: Int.self) } == .malformed)

            // The total fits, and one group does not.
            try await fill(counters, [("x1", .max), ("x2", 1), ("y", .min)])
            #expect(
                await code { try await counters.groups(by: "substr(id, 1, 1)", as: String.self, sum: "balance") }
                    == .badExpression)
        }
    }

    @Test func `too many groups, or a page without groups, fail the whole answer`() async throws {
        try await TestCluster.run(nodes: 1, kinds: [Counter.self], shards: 1) { cluster in
            let real = try await cluster.entities(Counter.self)
            var page = EntityPage(entities: [], next: nil)
            page.aggregate = Aggregate()
            let withoutGroups = page.encoded()
            var grouping = Grouping()
            for key in 0...Int64(Grouping.countMax) { grouping.add(Aggregate(), to: .integer(key)) }
            page.groups = grouping.groups
            for (json, expected) in [(withoutGroups, Failure.Code.unreadableReply), (page.encoded(), .tooLarge)] {
                let counters = counters(behind: real) { _ in .document(json) }
                #expect(await code { try await counters.groups(by: "id", as: Int.self) } == expected)
            }
        }
    }

    @Test func `a sum is exact if the owner dies between two pages, and fails if a shard does not answer`() async throws
    {
        try await TestCluster.run(kinds: [Counter.self], shards: 3) { cluster in
            let real = try await cluster.entities(Counter.self)
            try await fill(real, (1...60).map { ("c\($0)", Int64($0)) })
            // The first page of each shard ends at c3 at the latest, and a node dies before the next ones.
            let paged = counters(behind: real) { question in
                guard case .read(.entities(var selection)) = question.content else { return nil }
                guard selection.after.isEmpty else {
                    await cluster.kill(0)
                    return nil
                }
                selection.condition = "id <= 'c3'" + selection.condition
                let first = ShardQuestion(kind: question.kind, shard: question.shard, .read(.entities(selection)))
                let response = await real.channel.perform(.shard(first), timeout: real.timeout)
                var page = try? response.decoded(by: EntityPage.init(encoded:))
                // On a busy machine, the page has ended earlier by itself.
                if page?.next == nil { page?.next = "c3" }
                return .document(page?.encoded() ?? [])
            }
            #expect(try await paged.sum(of: "balance") == 1_830)
            #expect(try await paged.groups(by: "balance % 2", as: Int.self, sum: "balance").map(\.sum) == [930, 900])

            let failures: [(Response, Failure.Code)] = [
                (.failed(RequestFailure(.notCommitted, .timedOut, "no owner")), .timedOut),
                (.document(Array(#"{"entities":[]}"#.utf8)), .unreadableReply),
            ]
            for (response, expected) in failures {
                let partial = counters(behind: real) { $0.shard == 2 ? response : nil }
                #expect(await code { try await partial.sum(of: "balance") } == expected)
                #expect(await code { try await partial.list(orderBy: "balance", limit: 1) } == expected)
            }
        }
    }

    @Test func `a state is read at a given time, across pages of events and after an erasure`() async throws {
        try await TestCluster.run(nodes: 1, kinds: [Counter.self], shards: 1) { cluster in
            let counters = try await cluster.entities(Counter.self)
            let counter = counters["a"]
            func check(after origin: UInt64) async throws -> Moment {
                // The last event is later than the others.
                try await Task.sleep(for: .milliseconds(3))
                try await counter.send(Counter.Increment(by: 1))
                let times = try await counter.events(after: origin).reduce(into: []) { $0.append($1.recordedAt) }
                for time in [times[0], times[times.count - 2], times[times.count - 1], Moment(milliseconds: .max)] {
                    let (past, count) = (try await counter.state(asOf: time), times.count { $0 <= time })
                    #expect(past.state.balance == count && past.revision == origin + UInt64(count))
                }
                return times[0] + .milliseconds(-1)
            }
            #expect(try await counter.state(asOf: Moment(milliseconds: 0)).revision == 0)
            for _ in 0..<11 { try await fill(counters, Array(repeating: ("a", 1), count: 100)) }
            let before = try await check(after: 0)
            #expect(try await counter.state(asOf: before).state.balance == 0)

            let origin = try await counter.erase().revision
            #expect(await code { try await counter.state(asOf: before + .milliseconds(1)) } == .erased)
            try await fill(counters, Array(repeating: ("a", 1), count: 3))
            let between = try await check(after: origin)
            #expect(await code { try await counter.state(asOf: between) } == .erased)
        }
    }

    @Test func `an earlier balance is found with a logarithmic number of events`() async throws {
        try await TestCluster.run(nodes: 1, kinds: [Counter.self, Ledger.self], shards: 1) { cluster in
            let counter = try await cluster.entities(Counter.self)["a"]
            let ledger = try await cluster.entities(Ledger.self)["a"]
            for step in 1...128 as ClosedRange<Int64> {
                if step % 10 == 0 {
                    try await counter.send(Counter.SetBalance(to: step))
                    try await ledger.send(Ledger.Reserve(hold: "h\(step)", by: -1))
                } else {
                    try await counter.send(Counter.Add(by: step))
                    try await ledger.send(Ledger.Add(by: step))
                }
            }
            let reads = Mutex(0)
            var counted = Intercepted(real: counter.channel, intercept: { _ in nil })
            counted.observe = { if case .history(let history) = $0 { reads.withLock { $0 += Int(history.limit) } } }
            let times = try await counter.events().reduce(into: []) { $0.append($1.recordedAt) }
            for time in Set(times) {
                let revision = UInt64(times.count { $0 <= time })
                let search = PastState(of: Counter.self, counter.bytes, at: time, counted, timeout: counter.timeout)
                let past = try await search.read { _ in Issue.record("an event was replayed") }
                let expected = try await counter.state(at: revision)
                #expect(try past.revision == revision && past.known?.value == JSON.encode(expected))
                #expect(reads.withLock { exchange(&$0, with: 0) } <= 10)
            }
            let ledgerTimes = try await ledger.events().reduce(into: []) { $0.append($1.recordedAt) }
            for time in Set(ledgerTimes) {
                let (state, reached) = try await ledger.state(asOf: time)
                #expect(reached == ledgerTimes.count { $0 <= time })
                #expect(try await state == ledger.state(at: reached))
            }
        }
    }

    @Test func `a bulk erasure affects only the entities that were counted, at their counted revisions`() async throws {
        try await TestCluster.run(nodes: 1, kinds: [Counter.self], shards: 3) { cluster in
            let counters = try await cluster.entities(Counter.self)
            try await fill(counters, (1...264).map { ("acme:\($0)", 1) } + [("other", 1)])
            #expect(await code { try await counters.prepareErasure() } == .malformed)
            #expect(await code { try await counters.prepareErasure(matching: "balance = 0 OR 1") } == .badExpression)

            let erasure = try await counters.prepareErasure(prefix: "acme:")
            try await fill(counters, [("acme:new", 1), ("acme:7", 1)])
            var groups = 0
            let interrupted = await erasure.erase {
                groups += 1
                return groups > 1 ? "interrupted" : nil
            }
            #expect(interrupted.remaining == 8 && interrupted.unfinished == "interrupted")
            #expect(try await counters.count() == 266 - interrupted.erased)

            let report = await erasure.erase()
            #expect([report.counted, report.erased, report.changed, report.remaining] == [264, 263, 1, 0])
            #expect(report.unfinished != nil)
            try await fill(counters, [("acme:1", 1)])
            #expect(await erasure.erase().erased == 263, "and it leaves the new acme:1")
            let left = try await counters.list(orderBy: "id", limit: 10).map(\.id)
            #expect(left == ["acme:1", "acme:7", "acme:new", "other"])
        }
    }

    @Test func `a bulk erasure includes ids that were only refused, unless they get events meanwhile`() async throws {
        try await TestCluster.run(nodes: 1, kinds: [Counter.self], shards: 2) { cluster in
            let counters = try await cluster.entities(Counter.self)
            func refuse(_ ids: String..., key: String) async throws {
                for id in ids { _ = try? await counters[EntityID(id)].send(Counter.Add(by: 2, max: 1), requestID: key) }
            }
            try await refuse("a:refused", "a:used", "a:later", "b", key: "first")
            try await fill(counters, [("a:used", 1)])
            #expect(try await counters.prepareErasure(matching: "revision < 9").countWithoutEvents == 0)
            let erasure = try await counters.prepareErasure(prefix: "a:")
            try await fill(counters, [("a:later", 1)])
            let report = await erasure.erase()
            #expect(report.erased == 1 && report.erasedWithoutEvents == 1 && report.unfinished == nil)
            #expect(try await counters.list(orderBy: "id", limit: 9).map(\.id) == ["a:later"])
            #expect(try await counters.prepareErasure(prefix: "a:").countWithoutEvents == 0)

            try await refuse("a:refused", "a:used", key: "second")
            #expect(try await counters.prepareErasure(matching: "id != 'a:later'").erase().erasedWithoutEvents == 3)
        }
    }

    @Test func `a closure selects nothing on a leader that sends no states`() async throws {
        try await TestCluster.run(nodes: 1, kinds: [Counter.self], shards: 1) { cluster in
            let real = try await cluster.entities(Counter.self)
            try await fill(real, [("a", 1)])
            let silent = counters(behind: real) { question in
                guard case .read(.entities(var selection)) = question.content else { return nil }
                selection.select = ""
                var question = question
                question.content = .read(.entities(selection))
                return await real.channel.perform(.shard(question), timeout: real.timeout)
            }
            #expect(await code { try await silent.prepareErasure { _ in true } } == .unreadableReply)
        }
    }

    @Test func `erasures without an answer are unknown, and end the run if none has one`() async throws {
        try await TestCluster.run(nodes: 1, kinds: [Counter.self], shards: 1) { cluster in
            let real = try await cluster.entities(Counter.self)
            try await fill(real, (100..<364).map { ("c\($0)", 1) })
            let isSilent = Atomic(true)
            let erasure = try await counters(behind: real) { question in
                guard case .operation(.erase(let erasure)) = question.content, isSilent.load(ordering: .relaxed) else {
                    return nil
                }
                let id = erasure.entity
                if id == Array("c100".utf8) { return .failed(RequestFailure(.notCommitted, .overloaded, "busy")) }
                _ = await real.channel.perform(.shard(question), timeout: real.timeout)
                return .failed(RequestFailure(.unknown, .timedOut, "no answer"))
            }.prepareErasure(matching: "true")
            let report = await erasure.erase()
            #expect([report.erased, report.unknown, report.remaining] == [0, 255, 9])
            #expect(report.unfinished == "“c100”: busy")
            isSilent.store(false, ordering: .relaxed)
            let again = await erasure.erase()
            #expect(again.erased == 264 && again.unfinished == nil)
            #expect(try await real.count() == 0)
        }
    }
}

private struct Intercepted: RequestSender {
    var real: any ClusterAccess
    var observe: @Sendable (Request) -> Void = { _ in }
    var intercept: @Sendable (ShardQuestion) async -> Response?

    func perform(_ request: Request, timeout: Duration) async -> Response {
        observe(request)
        if case .shard(let question) = request, let response = await intercept(question) { return response }
        return await real.perform(request, timeout: timeout)
    }

    func entities<E: Entity>(_ kind: E.Type, shards: Int) -> EntityCollection<E> {
        EntityCollection(channel: self, timeout: .seconds(10))
    }
}
