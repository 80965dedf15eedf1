internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// Key windows so short that shards forget keys while callers still retry them, and an operator who changes them.
extension Simulation {
    func startKeyWindows() {
        var time = Span.zero
        for (pause, seconds) in scenario.keyWindows {
            time = time + pause
            after(time) { run in
                guard run.isChaos, let kind = run.watch.directory.kinds.first else { return }
                for shard in 0..<kind.shards { run.operatorTasks.ask(.rememberKeys(shard: UInt32(shard), seconds)) }
            }
        }
    }

    /// No replica may forget a key before the window that was in force has passed.
    func checkKeyWindows(_ group: GroupID) {
        let records = watch.records(group)
        for host in hosts where !host.isDamaged && !host.isLost {
            guard let disk = host.disk.groups[group],
                let age = records.first(where: { $0.0.index == disk.tables.keysForgottenThrough })?.1.details?.age
            else { continue }
            // Ages are whole milliseconds, and the drawn window has a fraction.
            var window = Span.milliseconds(scenario.settings.shard.memory.keysFor.milliseconds)
            let wasDue = records.contains { entry, record in
                let before = window
                let actions = (try? Action.list(from: record.details?.actions ?? [])) ?? []
                for case .rememberKeys(let milliseconds) in actions { window = .milliseconds(milliseconds) }
                return entry.index <= disk.base.index && (record.details?.age ?? .zero) - age >= min(before, window)
            }
            if !wasDue {
                let index = disk.tables.keysForgottenThrough
                return fail("node \(host.name) has forgotten the key of entry \(index) of group \(group) too early")
            }
        }
    }
}
