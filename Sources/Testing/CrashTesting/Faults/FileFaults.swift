import Foundation
import HoldfastDirectory
import HoldfastEngine
import HoldfastEntities
import HoldfastJournal
import HoldfastNode
import HoldfastPrimitives
import HoldfastProcesses
import HoldfastProtocol
import HoldfastShards
import HoldfastTestSwitches

/// Faults of the nodes' files and folders.
extension Nemesis {
    private func fail(_ victim: Int, _ finding: String) async {
        test.fail("node\(victim + 1) \(finding): \(await fleet.endOfLog(victim))")
    }

    // MARK: Kills at named points

    private static let points = KillPoint.allCases.filter { $0 != .migration && $0 != .birth && $0 != .install }

    /// Restarts a node that ends itself at a point of its journal's work. Kills it if it does not reach the point.
    func killAtPoint(_ step: PlannedFault) async throws {
        var generator = RandomGenerator(seed: step.choices)
        let point = Self.points.randomElement(using: &generator)!
        let countMax =
            switch point {
            case .opened: 1
            case .checkpoint, .reclaim: 3
            default: 60
            }
        let count = Int.random(in: 1...countMax, using: &generator)
        let victim = step.victims[0]
        try await fleet.kill(victim)
        _ = try await fleet.start(victim, environment: [TestSwitch.killPoint.rawValue: "\(point.rawValue):\(count)"])
        let exit = await fleet.waitForExit(victim, within: .seconds(2))
        if exit == .signal(9) {
            report.pointsReached[point.rawValue, default: 0] += 1
        } else if let exit {
            await fail(victim, "ended with \(exit) on its way to \(point.rawValue)")
        } else {
            try await fleet.kill(victim)
        }
        try await Task.sleep(for: .milliseconds(step.down))
        try await restart(step.victims)
    }

    // MARK: Flipped bits

    /// Flips a bit in the file or the WAL of a killed node. Either the node refuses its file, or a verification finds
    /// the damage and the node is replaced, or the bit has no effect.
    func flip(_ step: PlannedFault) async throws {
        var generator = RandomGenerator(seed: step.choices)
        let victim = step.victims[0]
        let member = try await settledMember(at: victim)
        record.at = test.now
        try await fleet.kill(victim)
        let folder = await fleet.folders[victim]
        let names = ["journal.db", "journal.db-wal"].filter { (Self.size(folder + "/" + $0) ?? 0) > 0 }
        guard let name = names.randomElement(using: &generator),
            let location = Self.flipBit(folder + "/" + name, &generator)
        else { return try await restart([victim]) }
        report.flips.made += 1
        let problem = Self.verify(folder)
        let node = try await fleet.start(victim)
        _ = await waitUntil(within: settings.timeout) { node.isReady || node.process.exit != nil }
        // Damage that it finds while it serves must end it, too.
        try await Task.sleep(for: .milliseconds(step.down))
        if let exit = await fleet.reap(victim) {
            report.flips.refused += 1
            if exit != .code(74) { await fail(victim, "ended with \(exit) after \(name), \(location)") }
        } else if let problem {
            report.flips.verified += 1
            if name.hasSuffix("-wal") {
                test.fail("node\(victim + 1) served with \(name) damaged at \(location): \(problem)")
            }
            try await fleet.kill(victim)
        } else {
            report.flips.harmless += 1
            return
        }
        try await replace(victim, member)
    }

    private static func size(_ path: String) -> Int? {
        (try? FileManager.default.attributesOfItem(atPath: path))?[.size] as? Int
    }

    /// Nil if the file cannot be written.
    private static func flipBit(_ path: String, _ generator: inout RandomGenerator) -> String? {
        guard let size = size(path), let file = FileHandle(forUpdatingAtPath: path) else { return nil }
        defer { try? file.close() }
        let offset = Int.random(in: 0..<size, using: &generator)
        let bit = UInt8.random(in: 0..<8, using: &generator)
        do {
            try file.seek(toOffset: UInt64(offset))
            guard let byte = try file.read(upToCount: 1)?.first else { return nil }
            try file.seek(toOffset: UInt64(offset))
            try file.write(contentsOf: [byte ^ 1 << bit])
            return "byte \(offset), bit \(bit)"
        } catch {
            return nil
        }
    }

    /// The damage that a verification finds in a stopped node's journal; nil for none.
    private static func verify(_ folder: String) -> String? {
        do throws(JournalError) {
            let reader = try JournalReader(directory: folder)
            defer { reader.close() }
            return try reader.verify(replaying: [KindRuntime(Counter.self)]).problems.first
        } catch {
            return error.message
        }
    }

    // MARK: Folders

    /// Lets a damaged node return as a new one, and removes the old one.
    private func replace(_ victim: Int, _ member: NodeID?) async throws {
        try await fleet.setAside(victim)
        try await restart([victim])
        if let member {
            // The directory may have no leader for a moment. Repeating the request does no harm.
            let isRemoved = await waitUntil(within: settings.timeout, every: .milliseconds(100)) {
                let map = try? await cluster.change(.remove(node: member), timeout: .seconds(5))
                return map?.members.first { $0.id == member }?.status == .removed
            }
            guard isRemoved else { throw ChildError("node \(member) is not removed within \(settings.timeout)") }
        }
        try await cluster.waitUntilSettled(timeout: settings.timeout)
    }

    /// The number of a node that is about to lose its data. Waits until the cluster has settled, as losing a second copy
    /// before the first is replaced would be a real loss.
    private func settledMember(at position: Int) async throws -> NodeID? {
        try await cluster.waitUntilSettled(timeout: settings.timeout)
        guard let map = try? await cluster.clusterMap(timeout: .seconds(5)) else { return nil }
        let members = map.members.filter { $0.address.description == fleet.addresses[position] }
        return members.filter { $0.status != .removed }.map(\.id).max()
    }

    /// Copies a folder, lets the node continue, and then puts the copy in its place. The cluster must refuse it.
    func putBackOldCopy(_ step: PlannedFault) async throws {
        let victim = step.victims[0]
        let member = try await settledMember(at: victim)
        record.at = test.now
        try await fleet.kill(victim)
        try await fleet.copyFolder(victim)
        try await fleet.startUntilReady(victim)
        try await Task.sleep(for: .milliseconds(step.down))
        try await fleet.kill(victim)
        try await fleet.putBackCopy(victim)
        let (exit, log) = try await fleet.startExpectingExit(victim)
        if exit != .code(74) {
            let end = exit.map { "ended with \($0)" } ?? "went on"
            test.fail("node\(victim + 1), started on an old copy of its data directory, \(end): \(log)")
        }
        try await replace(victim, member)
    }

    /// Starts a second process on a folder in use. It must end with 69, without an effect on the first one.
    func startTwice(_ step: PlannedFault) async throws {
        let victim = step.victims[0]
        let (exit, log) = try await fleet.startExpectingExit(victim, port: try fleet.sparePort())
        if exit != .code(69) {
            let end = exit.map { "ended with \($0)" } ?? "went on"
            test.fail("a second process on the data directory of node\(victim + 1) \(end): \(log)")
        }
    }

    // MARK: Disks and other programs

    /// Fills disks and frees them again. A node may wait, or end with 69 if a write failed.
    func fill(_ step: PlannedFault) async throws {
        for victim in step.victims { fleet.disks[victim].fill() }
        try await Task.sleep(for: .milliseconds(step.down))
        for victim in step.victims { fleet.disks[victim].free() }
        var ended: [Int] = []
        for victim in step.victims {
            guard let exit = await fleet.reap(victim) else { continue }
            ended.append(victim)
            if exit != .code(69) { await fail(victim, "ended with \(exit) on a full disk") }
        }
        try await restart(ended)
    }

    /// Keeps a transaction open on the victim's file, as `sqlite3` might.
    func openTransaction(_ step: PlannedFault) async throws {
        let folder = await fleet.folders[step.victims[0]]
        let file = try SQLiteFile(folder: folder, isWritable: step.fault == .locker)
        if step.fault == .locker {
            try file.run("BEGIN IMMEDIATE")
        } else {
            try file.run("BEGIN")
            try file.run("SELECT count(*) FROM journal")
        }
        defer { try? file.run("ROLLBACK") }
        try await Task.sleep(for: .milliseconds(step.down))
    }

    // MARK: Files that vanish

    /// What happens to the files of a running node.
    private enum Loss: CaseIterable {
        case folderMoved, folderDeleted, fileDeleted, walDeleted, fileTruncated
    }

    /// How long the node may take to notice. Under load it must stop before it acknowledges anything, and when idle
    /// within a second.
    private static let noticedWithin = Duration.seconds(3)

    /// Moves, deletes or truncates a running node's files. The node must stop with 74. If its folder was moved, it
    /// returns with it; otherwise it is replaced.
    func removeFiles(_ step: PlannedFault) async throws {
        var generator = RandomGenerator(seed: step.choices)
        let victim = step.victims[0]
        let member = try await settledMember(at: victim)
        let folder = await fleet.folders[victim]
        let loss = Loss.allCases.randomElement(using: &generator)!
        let files = FileManager.default
        record.at = test.now
        switch loss {
        case .folderMoved: try await fleet.moveFolder(victim)
        case .folderDeleted: try files.removeItem(atPath: folder)
        case .fileDeleted: try files.removeItem(atPath: folder + "/journal.db")
        case .walDeleted: try files.removeItem(atPath: folder + "/journal.db-wal")
        case .fileTruncated: truncate(folder + "/journal.db", 0)
        }
        let exit = await fleet.waitForExit(victim, within: settings.limit(promised: Self.noticedWithin))
        if exit != .code(74) {
            let end = exit.map { "ended with \($0)" } ?? "went on for \(Self.noticedWithin)"
            await fail(victim, "\(end) after \(loss)")
            if exit == nil { try await fleet.kill(victim) }
        }
        try await Task.sleep(for: .milliseconds(step.down))
        if loss == .folderMoved {
            try await fleet.moveFolder(victim, back: true)
            try await restart([victim])
        } else {
            try await replace(victim, member)
        }
    }
}
