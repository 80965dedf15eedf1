import Foundation
import HoldfastProcesses
import Synchronization
import TestSupport
import Testing

@Suite(.queued, .endsIfHung) struct ChildProcessTests {
    /// The input is larger than a pipe's buffer.
    @Test(arguments: [("exit 3", Int32(3)), ("test $(wc -c) -eq 1048576", 0)])
    func `a shell command ends with its code, whether or not it reads its input`(command: String, code: Int32)
        async throws
    {
        #expect(try await runShell(command, input: [UInt8](repeating: 0x61, count: 1 << 20)) == .code(code))
    }

    /// A process inherits that from its parent.
    @Test func `a command's failure is seen although SIGCHLD is ignored`() async {
        await #expect(processExitsWith: .success) {
            signal(SIGCHLD, SIG_IGN)
            let status = try await runShell("exit 3", input: [])
            #expect(status == .code(3))
        }
    }

    #if os(Linux)
        /// A socket that a child process inherits keeps its port in use. NIO's sockets are inherited by default.
        @Test func `a child inherits no open file, however many there are`() async throws {
            let errors = NSTemporaryDirectory() + "/child-\(UUID().uuidString).err"
            defer { try? FileManager.default.removeItem(atPath: errors) }
            let files = [4, 1_100].map { fcntl(STDERR_FILENO, F_DUPFD, $0) }
            defer { for file in files { close(file) } }
            // Skipped where a process may not open as many files.
            #expect(files[0] >= 0 && (files[1] >= 0 || errno == EINVAL))
            let child = try ChildProcess.start(
                ChildProcess.Launch(
                    executable: "/bin/sh", arguments: ["-c", "echo /proc/$$/fd/*"], errorFile: errors))
            #expect(await child.waitForExit(timeout: hangLimit) == .code(0))
            let open = child.output.split(whereSeparator: \.isWhitespace).compactMap {
                Int32($0.split(separator: "/").last ?? "")
            }
            #expect(open.starts(with: [0, 1, 2]), "\(child.output)")
            for file in files where file >= 0 { #expect(!open.contains(file), "\(child.output)") }
        }

        @Test func `a child inherits no file that another thread opens while it starts`() async throws {
            let isDone = Atomic(false)
            defer { isDone.store(true, ordering: .relaxed) }
            Thread.detachNewThread {
                while !isDone.load(ordering: .relaxed) {
                    let file = open("/dev/zero", O_RDONLY)
                    usleep(20)
                    close(file)
                }
            }
            for _ in 0..<100 {
                let status = try await runShell("! ls -l /proc/$$/fd 2>&1 | grep -q /dev/zero", input: [])
                try #require(status == .code(0))
            }
        }
    #endif
}
