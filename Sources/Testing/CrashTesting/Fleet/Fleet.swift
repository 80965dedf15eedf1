import Foundation
import HoldfastNode
import HoldfastProcesses
import HoldfastTestSwitches

/// The name of the node at a position in the fleet.
func nodeName(_ position: Int) -> String { "node\(position + 1)" }

/// The nodes of a run: real processes with their own folders and ports.
actor Fleet {
    private var launches: [ChildNode.Launch]
    private var nodes: [ChildNode?]
    private let timeout: Duration
    private let stopTimeout: Duration
    private let programs: (earlier: String?, current: String)
    /// The nodes' addresses for others.
    nonisolated let addresses: [String]
    /// The nodes' HTTP ports for callers, on 127.0.0.1; empty without HTTP callers.
    nonisolated let httpPorts: [Int]
    /// Further ports for a test's server, so that the proxy can tell its requests from the test's.
    nonisolated let serverPorts: [Int]
    /// The same for the nodes' `addresses`.
    nonisolated let serverAddresses: [String]
    /// Listens on those ports, if the run has a workload or drops answers.
    nonisolated let proxy: HTTPProxy?
    /// For a test that chooses its own faults.
    nonisolated let controlPort: Int?
    /// Connects the nodes, if the run has network faults.
    nonisolated let relay: Relay?
    /// The nodes' network namespaces, if the run loses packets and this user can create them.
    nonisolated let network: Namespaces?
    /// The file systems of the nodes' folders, if the run fills disks and this user can create them.
    nonisolated let disks: [SmallDisk]
    /// The nodes' wall clocks, if the run changes them.
    nonisolated let clocks: [SteppedClock]
    private nonisolated let portSource: PortSource
    /// How often each node's folder was replaced by an empty one.
    private var replacements: [Int]

    static func make(_ settings: CrashTestSettings) async throws -> Fleet {
        var disks: [SmallDisk] = []
        if settings.faults.contains(.full) {
            for position in 0..<settings.nodes {
                guard let disk = await SmallDisk.mount(at: "\(settings.folder)/disk\(position + 1)") else { break }
                disks.append(disk)
            }
            if disks.count < settings.nodes {
                for disk in disks { await disk.unmount() }
                disks = []
            }
        }
        let network = settings.faults.contains(.netns) ? await Namespaces.make(settings.nodes) : nil
        return try Fleet(settings, disks, network)
    }

    private init(_ settings: CrashTestSettings, _ disks: [SmallDisk], _ network: Namespaces?) throws {
        let hasRelay = settings.faults.contains(where: \.needsRelay)
        let portSource = PortSource(settings.workload)
        self.portSource = portSource
        let all = try portSource.pick(settings.nodes * (hasRelay ? 2 : 1))
        let ports = Array(all.prefix(settings.nodes))
        let known = Array(all.suffix(settings.nodes))
        relay = hasRelay ? try Relay(targets: ports, ports: known, seed: settings.seed) : nil
        self.disks = disks
        self.network = network
        // Frequent checkpoints, so that faults interrupt some.
        let settingsFile = "\(settings.folder)/settings.json"
        guard FileManager.default.createFile(atPath: settingsFile, contents: Data("{\"checkpoint-entries\": 400}".utf8))
        else { throw ChildError("\(settingsFile) cannot be written") }
        let addresses = known.enumerated().map { position, port in
            "\(network?.address(position) ?? "127.0.0.1"):\(port)"
        }
        self.addresses = addresses
        clocks =
            try settings.faults.contains(.clock)
            ? (1...settings.nodes).map { try SteppedClock(path: "\(settings.folder)/clock\($0)") } : []
        let hasProxy = settings.workload != nil || settings.faults.contains(.answers)
        let hasHTTP = hasProxy || (settings.httpCallers > 0 && network == nil)
        let httpPorts = hasHTTP ? try portSource.pick(settings.nodes) : []
        let proxyPorts = hasProxy ? try portSource.pick(settings.nodes) : nil
        self.httpPorts = proxyPorts ?? httpPorts
        let serverPorts = settings.workload?.server == nil ? [] : try portSource.pick(settings.nodes)
        self.serverPorts = serverPorts
        let nativePorts = serverPorts.isEmpty ? [] : try portSource.pick(settings.nodes)
        serverAddresses = nativePorts.map { "127.0.0.1:\($0)" }
        controlPort = settings.isManual ? try portSource.pick(1)[0] : nil
        proxy = try proxyPorts.map {
            try HTTPProxy(
                targets: httpPorts, ports: $0, serverPorts: serverPorts,
                nativePorts: zip(known, nativePorts).map { (target: $0, port: $1) },
                queries: settings.workload?.queries ?? [:])
        }
        launches = ports.enumerated().map { position, port in
            let name = nodeName(position)
            let parent = disks.isEmpty ? settings.folder : disks[position].folder
            var launch = ChildNode.Launch(
                executable: settings.earlierProgram ?? settings.executable, data: "\(parent)/\(name)", port: port,
                seeds: position == 0 ? [] : [addresses[0]], name: name, logFile: "\(settings.folder)/\(name).log")
            launch.environment = settings.nodeEnvironment
            if !httpPorts.isEmpty { launch.httpPort = httpPorts[position] }
            if let network {
                launch.host = network.address(position)
                launch.runner = network.runner(position)
            }
            launch.extraArguments =
                ["--config", settingsFile] + (hasRelay ? ["--advertise", addresses[position]] : [])
            // The nodes do not listen on loopback, but on a network that only they use.
            if network != nil { launch.extraArguments.append("--insecure") }
            if settings.faults.contains(where: \.needsBrokenKind) {
                launch.environment[TestSwitch.brokenKind.rawValue] = "1"
            }
            return launch
        }
        programs = (settings.earlierProgram, settings.executable)
        nodes = Array(repeating: nil, count: settings.nodes)
        replacements = Array(repeating: 0, count: settings.nodes)
        timeout = settings.timeout
        stopTimeout = settings.limit(promised: .seconds(5))
    }

    nonisolated var count: Int { addresses.count }
    var folders: [String] { launches.map(\.data) }

    nonisolated func sparePort() throws -> Int { try portSource.pick(1)[0] }

    func start(_ position: Int, environment: [String: String] = [:]) throws -> ChildNode {
        var launch = launches[position]
        launch.environment.merge(environment) { _, new in new }
        if !clocks.isEmpty { launch.environment[TestSwitch.clockOffsetFile.rawValue] = clocks[position].path }
        let node = try ChildNode.start(launch)
        nodes[position] = node
        return node
    }

    /// Starts a stopped node and waits until it serves. Returns how long that took.
    @discardableResult
    func startUntilReady(_ position: Int) async throws -> Duration {
        let node = try start(position)
        try await node.waitUntilReady(timeout: timeout)
        return node.timeToReady ?? .zero
    }

    /// `kill -9`; returns once the process is gone.
    func kill(_ position: Int) async throws {
        guard let node = nodes[position] else { return }
        guard node.process.exit == nil else { throw died(position, node) }
        node.kill()
        try await awaitKilled(position)
    }

    /// `kill -9` of all nodes at the same moment.
    func killAll() async throws {
        for case let node? in nodes { node.kill() }
        for position in nodes.indices { try await awaitKilled(position) }
    }

    private func awaitKilled(_ position: Int) async throws {
        guard let node = nodes[position] else { return }
        guard await node.waitForExit() != nil else { throw ChildError("node\(position + 1) does not die") }
        nodes[position] = nil
    }

    func pause(_ position: Int) { nodes[position]?.pause() }
    func resume(_ position: Int) { nodes[position]?.resume() }

    /// SIGTERM; returns how it ended, nil if that took more than 5 seconds, and how long it took.
    func terminate(_ position: Int) async -> (exit: ExitStatus?, time: Duration) {
        guard let node = nodes[position] else { return (.code(0), .zero) }
        let start = ContinuousClock.now
        node.terminate()
        let exit = await node.waitForExit(timeout: stopTimeout)
        let time = (node.process.exitedAt ?? ContinuousClock.now) - start
        if exit == nil {
            node.kill()
            _ = await node.waitForExit()
        }
        nodes[position] = nil
        return (exit, time)
    }

    /// Throws if a node has ended on its own.
    func checkAlive() throws {
        for (position, node) in nodes.enumerated() {
            if let node, node.process.exit != nil { throw died(position, node) }
        }
    }

    /// Whether a node has ended by a fault of its own: not by another program's signal, or for lack of a port or space.
    var hasCrashedNode: Bool {
        let fromOutside: [ExitStatus] = [.code(0), .code(69), .signal(SIGKILL), .signal(SIGTERM)]
        return nodes.compactMap { $0?.process.exit }.contains { !fromOutside.contains($0) }
    }

    private func died(_ position: Int, _ node: ChildNode) -> ChildError {
        ChildError(
            "node\(position + 1) ended by itself with \(node.process.exit!). The end of \(node.launch.logFile):\n"
                + node.endOfLog())
    }

    /// Ends all processes, and removes relay and namespaces.
    func endAll() async {
        for case let node? in nodes { node.kill() }
        for case let node? in nodes { _ = await node.waitForExit() }
        relay?.end()
        proxy?.end()
        await network?.remove()
    }

    /// Sets whether a node starts with seeds, which it does not need once it has data.
    func useSeeds(_ isWanted: Bool, for position: Int) {
        launches[position].seeds = isWanted ? addresses.filter { $0 != addresses[position] } : []
    }

    // MARK: Programs

    /// Switches to the other program for the node's next start.
    func changeProgram(_ position: Int) {
        guard let earlier = programs.earlier else { return }
        launches[position].executable = isCurrent(position) ? earlier : programs.current
    }

    func isCurrent(_ position: Int) -> Bool { launches[position].executable == programs.current }

    // MARK: Folders

    /// Starts a process on a node's folder that must refuse to serve. Returns how it ended; nil if it had to be killed.
    func startExpectingExit(_ position: Int, port: Int? = nil) async throws -> (exit: ExitStatus?, log: String) {
        var launch = launches[position]
        if let port {
            launch.port = port
            // The process checks its port before its folder.
            launch.httpPort = nil
            launch.logFile += ".second"
        }
        let node = try ChildNode.start(launch)
        let exit = await node.waitForExit(timeout: .seconds(20))
        if exit == nil {
            node.kill()
            _ = await node.waitForExit()
        }
        return (exit, node.endOfLog(lines: 3))
    }

    /// How a node has ended on its own; nil if it runs. Reports each exit once.
    func reap(_ position: Int) -> ExitStatus? {
        guard let exit = nodes[position]?.process.exit else { return nil }
        nodes[position] = nil
        return exit
    }

    func waitForExit(_ position: Int, within limit: Duration) async -> ExitStatus? {
        guard let node = nodes[position] else { return nil }
        _ = await node.waitForExit(timeout: limit)
        return reap(position)
    }

    func endOfLog(_ position: Int) -> String {
        (try? String(contentsOfFile: launches[position].logFile, encoding: .utf8))?.split(separator: "\n").suffix(3)
            .joined(separator: "\n") ?? ""
    }

    func copyFolder(_ position: Int) throws {
        try FileManager.default.copyItem(atPath: launches[position].data, toPath: launches[position].data + ".old")
    }

    /// Replaces a node's folder by the copy.
    func putBackCopy(_ position: Int) throws {
        let data = launches[position].data
        try FileManager.default.removeItem(atPath: data)
        try FileManager.default.moveItem(atPath: data + ".old", toPath: data)
    }

    func moveFolder(_ position: Int, back: Bool = false) throws {
        let data = launches[position].data
        try FileManager.default.moveItem(atPath: back ? data + ".away" : data, toPath: back ? data : data + ".away")
    }

    /// Sets a node's folder aside. The next start creates a new node, with the others as its seeds.
    func setAside(_ position: Int) throws {
        replacements[position] += 1
        let data = launches[position].data
        // A small disk only has room for the last one.
        try? FileManager.default.removeItem(atPath: data + ".aside")
        if FileManager.default.fileExists(atPath: data) {
            try FileManager.default.moveItem(atPath: data, toPath: data + ".aside")
        }
        launches[position].name = "node\(position + 1)-\(replacements[position] + 1)"
        useSeeds(true, for: position)
    }
}
