import Foundation
import TestSupport
import Testing

@testable import HoldfastProcesses

@Suite(.queued) struct ChildProcessTests {
    @Test func `a program that is still open for writing starts once it is closed`() async throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("child-\(UUID().uuidString)")
        try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: folder) }
        let program = folder.appendingPathComponent("program")
        try FileManager.default.copyItem(atPath: "/bin/echo", toPath: program.path)
        let writing = try FileHandle(forWritingTo: program)
        let launch = ChildProcess.Launch(
            executable: program.path, arguments: ["here"], errorFile: folder.appendingPathComponent("errors").path)
        let close: @Sendable () -> Void = { try? writing.close() }
        let child = try Spawn.$pauseWhileBusy.withValue(close) { try ChildProcess.start(launch) }
        #expect(await child.waitForExit(timeout: hangLimit) == .code(0))
        #expect(child.output == "here\n")
    }
}
