import Foundation
import HoldfastProcesses
import TestSupport
import Testing

@testable import HoldfastCrashTesting

/// What the proxy can tell about a server whose command was killed.
@Suite(.queued) struct SurvivalTests {
    @Test func `only the server's open connections show that it is alive`() async throws {
        let ports = try FreePorts.pick(3)
        let node = try Sockets.listen(ports[0])
        let proxy = try HTTPProxy(
            targets: [ports[0]], ports: [ports[1]], serverPorts: [ports[2]], queries: [:])
        var files = [node]
        defer {
            proxy.end()
            for file in files { close(file) }
        }
        /// Sends a request, and waits until it has reached the node, which never responds.
        func send(to port: Int) async throws -> Int32 {
            let caller = try #require(Sockets.connect(port))
            #expect(writeAll(Array("GET /v1/cluster HTTP/1.1\r\n\r\n".utf8), to: caller))
            let found = try await eventually({ Sockets.accept(node) }, until: { $0 != nil })
            let accepted = try #require(found)
            files.append(accepted)
            try await wait("the request arrives") { Sockets.receive(accepted)?.isEmpty == false }
            return caller
        }
        let test = try await send(to: ports[1])
        files.append(test)
        #expect(!proxy.isWorkloadConnected && proxy.workloadSignsOfLife == 0)

        let server = try await send(to: ports[2])
        #expect(proxy.isWorkloadConnected && proxy.workloadSignsOfLife > 0)
        close(server)
        try await wait("the server's connection closes") { !proxy.isWorkloadConnected }
    }
}
