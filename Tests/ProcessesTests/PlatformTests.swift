import CHoldfastPlatform
import Foundation
import TestSupport
import Testing

@testable import HoldfastProcesses

@Suite(.queued, .endsIfHung) struct PlatformTests {
    @Test func `executables are looked for beside a test bundle, or else beside the process`() {
        let helper = "/toolchain/libexec/helper"
        #expect(buildDirectory(image: "/app/debug/A.xctest/Contents/MacOS/A", fallback: helper) == "/app/debug")
        #expect(buildDirectory(image: "./A.xctest", fallback: "/app/debug/A.xctest") == "/app/debug")
    }

    @Test func `the limit of open files is never lowered`() async {
        await #expect(processExitsWith: .success) {
            let before = holdfast_open_files_limit()
            holdfast_raise_open_files_limit(before - 1)
            #expect(holdfast_open_files_limit() == before)
        }
    }

    @Test func `stopping a job reaches an orphan that has left its process group`() async throws {
        let folder = try TemporaryFolder("job")
        defer { folder.delete() }
        let log = folder.path + "/log"
        func logged() -> String { (try? String(contentsOfFile: log, encoding: .utf8)) ?? "" }
        let daemon = #"exit if fork; setpgrp; $SIG{TERM} = sub { die "stopped" }; warn "started"; sleep 600"#
        let job = try ShellJob("perl -e '\(daemon)'", environment: [:], logFile: log)
        #expect(await waitUntil(within: hangLimit) { job.exit != nil && logged().contains("started") })
        #expect(await job.stop(patience: hangLimit))
        #expect(logged().contains("stopped"))
    }
}
