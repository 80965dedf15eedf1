import Testing

@testable import HoldfastNode

@Suite struct MachineMemoryTests {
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

    #if os(Linux)
        @Test func `a file of the kernel is read although it reports no size`() {
            #expect(MachineMemory.text(of: "/proc/self/cgroup")?.contains(":/") == true)
        }
    #endif
}
