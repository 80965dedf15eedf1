import TestSupport
import Testing

@testable import HoldfastNode

@Suite(.queued) struct MachineMemoryTests {
    private func bytes(_ groups: String?, _ limits: [String: String]) -> Int {
        MachineMemory.bytes(physical: 1_000) { path in
            path == "/proc/self/cgroup" ? groups : limits.first { "/sys/fs/cgroup/" + $0.key == path }?.value
        }
    }

    @Test func `the lowest limit of a control group and its parents counts`() {
        #expect(bytes("0::/\n", ["memory.max": "500\n"]) == 500)
        #expect(bytes("0::/a/b:c\n", ["a/memory.max": "400\n", "a/b:c/memory.max": "max\n"]) == 400)
        #expect(bytes("0::/a/b:c\n", ["a/memory.max": "400\n", "a/b:c/memory.high": "300\n"]) == 300)
        #expect(bytes("4:memory:/docker/1\n1:cpu:/\n", ["memory/memory.limit_in_bytes": "200\n"]) == 200)
    }

    @Test func `without a limit the machine's memory counts`() {
        #expect(bytes(nil, [:]) == 1_000)
        #expect(bytes("nonsense\n0::/\n", ["memory.max": ""]) == 1_000)
        #expect(bytes("4:memory:/\n", ["memory/memory.limit_in_bytes": "9223372036854771712\n"]) == 1_000)
    }

    @Test func `a fork gets half of what the tightest control group has left`() {
        func memory(_ groups: String, _ mebibytes: [String: UInt64], statistics: String = "") -> UInt64 {
            let left = MachineMemory.bytesLeft { path in
                if path == "/proc/self/cgroup" { return groups }
                if path.hasSuffix("/memory.stat") { return statistics }
                return mebibytes.first { "/sys/fs/cgroup/" + $0.key == path }.map { "\($0.value << 20)\n" }
            }
            return ForkedTrial.Limits.memory(ifLeft: left) >> 20
        }
        #expect(memory("0::/\n", ["memory.current": 900]) == 512)
        #expect(memory("0::/\n", ["memory.max": 1_000, "memory.high": 500, "memory.current": 700]) == 150)
        #expect(memory("0::/\n", ["memory.max": 1_000, "memory.current": 1_001]) == 64)
        let nested: [String: UInt64] = [
            "a/memory.max": 2_000, "a/memory.current": 1_800, "a/b/memory.max": 1_000, "a/b/memory.current": 100,
        ]
        #expect(memory("0::/a/b\n", nested) == 100)
        let caches = "anon 5\nactive_file \(100 << 20)\ninactive_file \(300 << 20)\ntotal_active_file \(200 << 20)\n"
        #expect(memory("0::/\n", ["memory.max": 1_000, "memory.current": 1_000], statistics: caches) == 200)
        let old: [String: UInt64] = ["memory/memory.limit_in_bytes": 600, "memory/memory.usage_in_bytes": 500]
        #expect(memory("4:memory:/\n", old, statistics: caches) == 150)
    }

    #if os(Linux)
        @Test func `a file of the kernel is read although it reports no size`() {
            #expect(MachineMemory.text(of: "/proc/self/cgroup")?.contains(":/") == true)
        }
    #endif
}
