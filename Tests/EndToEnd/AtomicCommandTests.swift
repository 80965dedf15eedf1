import Foundation
import HoldfastProcesses
import TestSupport
import Testing

extension EndToEnd {
    @Suite struct AtomicCommandTests {
        @Test func `the command line rejects a condition inside the payload of an increment`() async throws {
            try await Stage.run { stage in
                let node = try await stage.startOne()
                let file = stage.folder + "/request.json"
                try
                    #"{"kind":"counter","commands":[{"id":"@a","command":"increment","payload":{"by":1,"ifRevision":9}}]}"#
                    .write(toFile: file, atomically: true, encoding: .utf8)
                let result = try await stage.run(["entity", "atomic", file], at: node)
                #expect(result.exit == .code(64) && result.errors.contains("ifRevision"), "\(result)")
            }
        }
    }
}
