import TestSupport
import Testing

@testable import HoldfastCrashTesting

/// Single decisions of the schedule that `ScheduleModel` has no callers for.
@Suite(.queued) struct ScheduleTests {
    private func schedule(_ faults: [Fault]) -> TestSchedule {
        var settings = CrashTestSettings(seed: 1, folder: "")
        settings.faults = faults
        settings.duration = .seconds(600)
        settings.workload = WorkloadSettings(command: "true")
        settings.workload?.isTest = true
        settings.workload?.server = "true"
        settings.workload?.requiresAllFaults = true
        return TestSchedule(settings, impossible: [], at: .zero)
    }

    private func request(_ path: String, key: String, body: String = "", isOfServer: Bool = true) -> ProxiedRequest {
        let message = HTTPMessage(
            startLine: "POST /v1/\(path) HTTP/1.1", fields: [("idempotency-key", key)], body: Array(body.utf8))
        var request = ProxiedRequest(message, queries: [:])
        request.isOfServer = isOfServer
        return request
    }

    private func atomic(_ ids: [String]) -> ProxiedRequest {
        let items = ids.map { #"{"id":"\#($0)","command":"add"}"# }.joined(separator: ",")
        return request("atomic", key: "k", body: #"{"kind":"counter","commands":[\#(items)]}"#)
    }

    /// Sends the requests at once, carries out the steps that follow, and returns what each request has got.
    private func send(_ requests: [ProxiedRequest], to schedule: inout TestSchedule, at second: Int) -> [AnswerFault?] {
        let now = Duration.seconds(second)
        let tickets = requests.compactMap { schedule.noteArrival(of: $0, at: now) }
        if case .begin = schedule.next(at: now) { schedule.noteInForce(at: now) }
        let given = tickets.map { schedule.faults(for: $0)?.values.first }
        for (ticket, fault) in zip(tickets, given) {
            schedule.noteEnd(of: ticket, acknowledged: fault == nil ? [0] : [], isFailed: fault != nil, at: now)
        }
        for _ in 0..<2 { _ = schedule.next(at: now) }
        return given
    }

    @Test func `concurrent callers of one role get different responses of withhold`() {
        var schedule = schedule([.withhold])
        let requests = ["a", "b", "c"].map { request("entities/counter/order:1\($0)/add", key: $0) }
        let responses: [AnswerFault?] = [.unavailable, .unknownAfterCommit, .unknownBeforeCommit]
        #expect(send(requests, to: &schedule, at: 0) == responses)
        #expect(send(requests, to: &schedule, at: 34) == responses)
    }

    @Test func `an atomic request is withheld as a whole, also if a retry changes the order`() {
        var schedule = schedule([.withhold])
        #expect(send([atomic(["a", "b"])], to: &schedule, at: 0) == [.unavailable])
        #expect(send([atomic(["b", "a"])], to: &schedule, at: 1) == [.unavailable])
        #expect(schedule.roles.entries.map(\.role.text) == ["atomic requests with add on counter `a`"])
    }

    @Test func `the test's own commands fail only after a fault has waited in vain for its server's`() {
        var schedule = schedule([.errors])
        let own = request("entities/counter/a/add", key: "k", isOfServer: false)
        #expect(send([own], to: &schedule, at: 0) == [])
        #expect(schedule.next(at: .seconds(5)) == .watchActivity)
        schedule.noteActivity()
        _ = schedule.next(at: .seconds(5))
        #expect(send([own], to: &schedule, at: 5) == [.unavailable])
        _ = send([request("entities/counter/b/add", key: "k")], to: &schedule, at: 6)
        #expect(send([own], to: &schedule, at: 7) == [] && schedule.roles.entries.map(\.role.id) == ["b"])
    }

    @Test func `a read that was repeated fails for longer than clients retry, and a single one does not`() {
        var reads = ReadFaults()
        func fails(_ path: Substring, at second: Int) -> Bool { reads.fails(path, at: .seconds(second)) }
        #expect(["price", "price", "price", "result"].allSatisfy { !fails($0, at: 0) })
        reads.failRepeated(true)
        #expect(fails("price", at: 10) && fails("price", at: 44) && !fails("price", at: 45))
        #expect((0..<5).allSatisfy { _ in !fails("result", at: 20) })
        reads.failEachOnce(forTurns: 1)
        #expect(fails("result", at: 50) && !fails("result", at: 50))
    }
}
