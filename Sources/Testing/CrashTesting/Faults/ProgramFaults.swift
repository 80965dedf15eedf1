import Foundation
import HoldfastDirectory
import HoldfastEngine
package import HoldfastEntities
import HoldfastNode
import HoldfastPrimitives
import HoldfastProcesses

/// Faults of the programs that the nodes run: broken code, and other versions.
extension Nemesis {
    // MARK: Broken code

    /// Makes an entity's code trap or loop, by a command or a query. At most one process may end, and the others must
    /// refuse the request.
    func runBrokenCode(_ step: PlannedFault) async throws {
        let entity = try await cluster.entities(Broken.self)["broken-\(step.choices % 8)"]
        let execution = FatalRequest(step)
        record.at = test.now
        let isRefused = await waitUntil(within: settings.timeout) { await execution.isFatal(on: entity) }
        if !isRefused { test.fail("\(execution) was not refused as fatal within \(settings.timeout)") }
        var ended = await reapAll()
        try await Task.sleep(for: .milliseconds(step.down))
        try await restart(ended)
        record.victims = ended
        // A process that knows of the crash must not crash as well. A missing answer or *not committed* does not show
        // that it knows.
        let isKnown = await waitUntil(within: settings.timeout) { await execution.isFatal(on: entity) }
        if !isKnown { test.fail("\(execution) was not refused as fatal again within \(settings.timeout)") }
        ended += await reapAll()
        if ended.count > 1 {
            test.fail("\(execution) ended \(ended.count) processes: \(ended.map(nodeName).joined(separator: ", "))")
            try await restart(Array(ended.dropFirst(record.victims.count)))
        }
    }

    /// The nodes that have ended. Waits until all others answer, as a node in a loop runs until its watchdog ends it.
    private func reapAll() async -> [Int] {
        var ended: [Int] = []
        for position in 0..<fleet.count {
            var hasEnded = false
            _ = await waitUntil(within: settings.timeout, every: .milliseconds(100)) {
                hasEnded = await fleet.reap(position) != nil
                return if hasEnded { true } else { await answers(position) }
            }
            if hasEnded { ended.append(position) }
        }
        return ended
    }

    private func answers(_ position: Int) async -> Bool {
        guard let node = try? await Cluster.connect(to: [fleet.addresses[position]], timeout: .seconds(1)) else {
            return false
        }
        let map = try? await node.clusterMap(timeout: .seconds(1))
        await node.close()
        return map != nil
    }

    /// A request that makes broken code trap or loop.
    private struct FatalRequest: CustomStringConvertible {
        private let isLoop: Bool
        private let isQuery: Bool
        private let number: UInt32

        init(_ step: PlannedFault) {
            isLoop = step.fault == .loop
            isQuery = step.choices >> 8 & 1 == 0
            number = UInt32(truncatingIfNeeded: step.choices >> 32)
        }

        var description: String {
            "a \(isQuery ? "query" : "command") that \(isLoop ? "never returns" : "traps") (\(number))"
        }

        func isFatal(on entity: EntityReference<Broken>) async -> Bool {
            do {
                switch (isQuery, isLoop) {
                case (true, true): _ = try await entity.ask(Broken.Looped(number: number))
                case (true, false): _ = try await entity.ask(Broken.Trapped(number: number))
                case (false, true):
                    _ = try await entity.send(Broken.Loop(number: number), requestID: "broken-\(number)")
                case (false, false):
                    _ = try await entity.send(Broken.Trap(number: number), requestID: "broken-\(number)")
                }
                return false
            } catch let error as CommandError<Never> {
                guard case .notCommitted(let failure) = error else { return false }
                return failure.code == .fatal
            } catch {
                return (error as? Failure)?.code == .fatal
            }
        }
    }

    // MARK: Other versions

    /// Restarts some nodes with the other program, one after the other, after a clean shutdown or kill -9.
    func changePrograms(_ step: PlannedFault) async throws {
        var times: [Duration] = []
        for victim in step.victims {
            if step.choices >> victim & 1 == 0 {
                try await fleet.kill(victim)
            } else {
                _ = await fleet.terminate(victim)
            }
            await fleet.changeProgram(victim)
            try await Task.sleep(for: .milliseconds(step.down))
            try await restart([victim])
            times += record.startTimes
        }
        record.startTimes = times
    }

    /// Upgrades every node to the newer program, one after the other, and lets the cluster write formats that only it
    /// can read.
    func finishUpgrade() async throws {
        for position in 0..<fleet.count {
            guard !(await fleet.isCurrent(position)) else { continue }
            _ = await fleet.terminate(position)
            await fleet.changeProgram(position)
            try await fleet.startUntilReady(position)
        }
        var problem = "the cluster directory does not respond"
        let isFinal = await waitUntil(within: settings.timeout, every: .milliseconds(100)) {
            do {
                _ = try await cluster.change(.finalizeFormat(floor: FormatVersion.newest), timeout: .seconds(5))
                return true
            } catch {
                problem = "\(error)"
                return false
            }
        }
        guard isFinal else { throw ChildError("the cluster is not finalized within \(settings.timeout): \(problem)") }
        test.progress("all nodes run the newer program; the cluster is finalized")
    }
}

/// A kind whose code traps or never returns. Only nodes of a crash test run it.
package struct Broken: Entity {
    package static let kind = "broken"
    package static let commands: Commands<Self> = ["trap": Trap.self, "loop": Loop.self]
    package static let queries: Queries<Self> = ["trapped": Trapped.self, "looped": Looped.self]

    package var count = 0

    package enum Event: Codable, Sendable { case counted }

    package init() {}

    package mutating func apply(_ event: Event) { count += 1 }

    /// `number` makes each execution different, as one that is known to crash is not executed again.
    struct Trap: Command {
        var number: UInt32
        func decide(_ broken: Broken) -> Decision<Event, Int> { fatalError("command \(number) traps") }
    }

    struct Loop: Command {
        var number: UInt32
        func decide(_ broken: Broken) -> Decision<Event, Int> { Decision(.counted, reply: Broken.spin(number)) }
    }

    struct Trapped: Query {
        var number: UInt32
        func answer(_ broken: Broken) -> Int { fatalError("query \(number) traps") }
    }

    struct Looped: Query {
        var number: UInt32
        func answer(_ broken: Broken) -> Int { Broken.spin(number) }
    }

    private static func spin(_ start: UInt32) -> Int {
        var value = Int(start)
        while true { value = value &* 3 &+ 1 }
    }
}
