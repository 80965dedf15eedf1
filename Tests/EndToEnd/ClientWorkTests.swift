import Foundation
import HoldfastProcesses
import Testing

/// Batches, questions and connections of the printed clients. Both languages must print the same.
extension EndToEnd.Clients {
    @Test(arguments: Runtime.allCases) func `every call returns the right result, and passes strict type checks`(
        _ runtime: Runtime
    ) async throws {
        try await Stage.run { stage in
            let bench = try await Bench(stage, runtime)
            try await bench.operate("effects", "pause", "receipt")
            let output = try await bench.run(bench.script("calls"))
            let expected = """
                [false,true,500]
                [true,30,false,2]
                [500,["sent","arrived"]]
                [[500,true],"Refused","HoldfastError",[471,false]]
                [[471,30,0],[]]
                [true]
                [true]
                [422,422,413]
                [1100,605550,1,1100]
                [["n1100","n1099"]]
                [1100,1030,0]
                [[{"balance":30}]]
                [2,0]

                """
            #expect(output == expected)
            try await bench.checkTypes()
        }
    }

    @Test(arguments: Runtime.allCases)
    func `calls are spread over kept connections, and a batch repeats only what is unsettled`(_ runtime: Runtime)
        async throws
    {
        try await Stage.run { stage in
            let bench = try await Bench(stage, runtime)
            let proxy = try await bench.startProxy("recorder")
            defer { proxy.signal(SIGKILL) }
            let output = try await bench.run(bench.script("recorded"), String(proxy.output.dropLast()))
            #expect(
                output
                    == "1 1 1r 2\nNotCommitted OutcomeUnknown\nOutcomeUnknown OutcomeUnknown NotCommitted NotCommitted\n"
            )
            let lines = proxy.output.split(separator: "\n").map { $0.split(separator: " ") }
            func requests(to names: Substring...) -> [[Substring]] { lines.filter { names.contains($0[0]) } }
            #expect(
                requests(to: "retried").map { $0.dropFirst(2).joined(separator: " ") } == [
                    "well busy-1 lost-2 well", "busy-1 lost-2", "lost-2",
                ])
            for name: Substring in ["a", "b", "c"] { #expect(requests(to: name).count >= 10, "\(name)") }
            // Each hang-up may cost `fetch` a connection, as all the names have one address.
            let hangUps = requests(to: "down").count { $0.count == 2 }
            #expect(hangUps < 15 && Set(requests(to: "a", "b", "c").map { $0[1] }).count <= 3 + hangUps)
            if runtime == .python {
                let ports = requests(to: "forked").map { $0[1] }
                #expect(ports.count == 3 && ports[0] == ports[2] && ports[0] != ports[1])
            }
        }
    }

    @Test(arguments: Runtime.allCases)
    func `no call fails or counts twice while each node in turn is killed`(_ runtime: Runtime) async throws {
        try await Stage.run { stage in
            let bench = try await Bench(stage, runtime, nodes: 3)
            let payer = try await bench.start(bench.script("payers"), bench.urls.joined(separator: ","))
            defer { payer.signal(SIGKILL) }
            func goesOn() async -> Bool {
                let wanted = payer.output.utf8.count + 8 * "round\n".utf8.count
                return await waitUntil(within: .seconds(30)) { payer.output.utf8.count >= wanted }
            }
            #expect(await goesOn())
            for node in bench.nodes {
                node.kill()
                _ = await node.waitForExit()
                #expect(await goesOn())
                _ = try await stage.restart(node)
            }
            try await bench.operate("entity", "send", "account", "stop", "deposit", #"{"cents":1}"#)
            #expect(await bench.output(of: payer).replacing("round\n", with: "") == "missing: 0\n")
        }
    }
}
