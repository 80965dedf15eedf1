import Foundation
import TestSupport
import Testing

@testable import HoldfastCrashTesting

@Suite(.queued) struct PortSourceTests {
    @Test func `a run takes no fixed port of a server, and none that its commands or variables name`() throws {
        // Systems assign ports from 32768 on. Half of those are named here.
        let named = (32_768...65_535).filter { $0 % 4 < 2 }
        var workload = WorkloadSettings(command: "curl :" + named.prefix(3_000).map(String.init).joined(separator: " "))
        workload.server = "serve --port=1"
        let variables = ["PORTS": named.dropFirst(3_000).map(String.init).joined(separator: ",")]
        let ports = try PortSource(workload, environment: variables).pick(20)
        #expect(Set(ports).count == 20 && ports.allSatisfy { $0 >= 32_768 && $0 % 4 >= 2 })
        close(try Sockets.listen(ports[0]))
    }
}
