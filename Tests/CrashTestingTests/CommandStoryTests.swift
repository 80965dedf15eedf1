import TestSupport
import Testing

@testable import HoldfastCrashTesting

/// Which commands are called doubled, which runs are unverified, and what is said about all others.
@Suite(.queued) struct CommandStoryTests {
    private static let uuids = ["8c0f6f0e-3c0b-4b53-9a43-0d6a1c2f7e55", "0d6a1c2f-7e55-4c0f-af0e-3c0b4b539a43"]
    private let run: ProxiedRun

    init() throws { run = try ProxiedRun() }

    @Test(
        arguments: [
            [nil, nil], ["call-1", nil], ["auto~a", "auto~b"], ["call-1", "auto~b"], uuids, uuids.map { "bill-\($0)" },
            ["8c0f6f0e3c0b4b539a430d6a1c2f7e55", "0d6a1c2f7e558c0f6f0e3c0b4b539a43"],
            ["V1StGXR8_Z5jdHi6B-myT", "Uakgb_J5m9g-0JDMbcJqL"], ["call-2-1799054400", "call-2-1799054402"],
            ["2@09:00:01", "2@09:00:03"],
        ] as [[String?]])
    func `a like command without a key or with a generated one doubles a commit`(keys: [String?]) {
        run.add(keys[0], .lost)
        run.add("auto~c", .failed(.brokenBeforeCommit))
        run.add(keys[1])
        #expect(run.doubled == ["calls"] && run.isUnverified)
        #expect(run.report().likelyCause?.observation.hasPrefix("Doubled: add on counter `calls`. ") == true)
        #expect(run.report(check: nil).verdict.contains("Add a --check"))
        #expect(run.report(check: true).passed && run.report(check: nil, isManual: true).passed)
        #expect(run.report(testPasses: false, check: nil).failed == ["test"])
    }

    @Test(arguments: [
        ["call-2", "call-3"], ["order-10023400", "order-10023401"], ["1", "2"].map { uuids[0] + ":" + $0 },
    ])
    func `a chosen key belongs to another call`(keys: [String]) {
        run.add(keys[0], .lost)
        run.add(keys[1])
        #expect(run.doubled.isEmpty && !run.isUnverified)
        #expect(run.report().likelyCause?.observation == "The journals prove no cause.")
        #expect(
            run.stories == [
                "1 command committed without a response during `workload`. A like command then committed with another key."
            ])
    }

    @Test func `a concurrent call does not hide the retry`() {
        run.add("call-1", .lost)
        run.add("call-2")
        run.add(nil)
        #expect(run.doubled == ["calls"])
    }

    @Test(arguments: [uuids[1], "auto~a"])
    func `a random key is not blamed in a role whose keys outlive the server`(next: String) {
        run.add("kept", .lost)
        run.add("kept")
        run.add(Self.uuids[0], .lost, during: .withhold)
        run.add(next)
        #expect(run.isUnverified && run.doubled.isEmpty == (next == Self.uuids[1]))
    }

    @Test func `a command that comes again with its key is only counted`() {
        run.add(Self.uuids[0], .lost, during: .errors)
        run.add(Self.uuids[1])
        run.add(Self.uuids[0])
        run.add(Self.uuids[0], .lost)
        #expect(run.stories.isEmpty && !run.isUnverified)
        #expect(run.report().lines.contains { $0.hasSuffix("retried with the same key: 1 during `errors`.") })
    }

    @Test func `a replay, another payload or a command during the retries is no repeat`() {
        run.add("auto~earlier")
        run.add("auto~a", .lost)
        run.add("auto~b")
        run.add("auto~a", .lost, during: .withhold)
        run.add("auto~earlier")
        run.add("auto~c", payload: #"{"by":2}"#)
        #expect(run.stories == ["1 command committed without a response during `withhold`. No like command followed."])
    }

    @Test func `a command without a commit is replaced, not doubled`() {
        run.add("auto~a", .failed(.unavailable), during: .withhold)
        run.add("auto~b")
        #expect(run.doubled.isEmpty && !run.isUnverified && run.stories[0].contains("did not commit during `withhold`"))
    }

    @Test(arguments: [nil, "auto~a"], [true, false])
    func `the journal says what became of a command whose node died`(key: String?, hasCommitted: Bool) {
        run.add(nil, to: "calls")
        run.add(key, .cutOff(hasCommitted: hasCommitted), during: .kill)
        run.add(nil)
        #expect(run.isUnverified == hasCommitted && run.doubled.isEmpty != (hasCommitted && key != nil))
    }

    @Test func `a repeat that changes nothing is not doubled, although nobody has verified it`() {
        run.add("auto~a", .lost)
        run.add("auto~b", .unchanged)
        #expect(run.doubled.isEmpty && run.isUnverified)
    }

    @Test func `a refused repeat is no bug, and neither is the next invoice`() {
        func pay(_ invoice: Int, key: String, _ fate: ProxiedRun.Fate = .acknowledged) {
            let payloads = ["invoice:@a:\(invoice)": #"{"by":1,"max":1}"#, "credit:@a": #"{"by":100}"#]
            run.atomic("add", payloads, key: key, fate)
        }
        pay(1, key: "auto~a", .lost)
        pay(2, key: "auto~b")
        pay(1, key: "auto~c", .refused)
        run.add(nil, to: "views", .lost)
        run.add(nil, to: "views")
        #expect(run.doubled == ["views"] && run.stories.last?.hasSuffix("A like command was then refused.") == true)
    }

    @Test(arguments: [#"{"by":1,"expiresIn":60}"#, #"{"by":1,"max":5,"per":"minute"}"#])
    func `a command with a window may count again`(payload: String) {
        run.add("auto~a", .lost, payload: payload)
        run.add("auto~b", payload: payload)
        #expect(run.doubled.isEmpty && !run.isUnverified && run.stories[0].contains("no bug"))
    }

    @Test(arguments: [true, false])
    func `a settlement is doubled unless its call has come back, and a reservation never is`(keepsKey: Bool) {
        func attempt(_ number: Int, of call: Int, reserves: ProxiedRun.Fate = .acknowledged, settles: ProxiedRun.Fate?)
        {
            let payloads = ["credit": #"{"hold":"attempt~\#(call)~\#(number)","by":-\#(number)}"#]
            run.atomic("reserve", payloads, key: "auto~\(number)", reserves)
            if let settles { run.atomic("settle", payloads, key: "settle:\(Self.uuids[call])", settles) }
        }
        attempt(1, of: 0, reserves: .lost, settles: nil)
        attempt(2, of: 0, settles: .lost)
        if keepsKey { attempt(3, of: 0, settles: nil) }
        attempt(4, of: 1, settles: .acknowledged)
        #expect(run.report().workload?.unanswered?.repeated.map(\.command) == (keepsKey ? [] : ["settle"]))
        #expect(run.doubled.isEmpty == keepsKey)
    }

    @Test func `commands of one millisecond keep their order, and their number is bounded`() {
        let ids = (0...UnansweredCommands.entriesMax).map { "c\($0)" }
        var unanswered = UnansweredCommands()
        for id in ids {
            let message = HTTPMessage(startLine: "POST /v1/entities/counter/\(id)/add HTTP/1.1")
            unanswered.note(.lost, of: ProxiedRequest(message, queries: [:]), sentAt: "", fault: nil)
        }
        #expect(!unanswered.isComplete && unanswered.entries.map(\.id) == ids.dropLast())
    }
}
