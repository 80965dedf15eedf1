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
        if let span = scenario.finalizedAfter { after(span) { $0.operatorTasks.ask(.finalize) } }
        var time = Span.zero
        for (pause, seconds) in scenario.keyWindows {
            time = time + pause
            after(time) { run in
                guard run.isChaos, let kind = run.watch.directory.kinds.first else { return }
                for shard in 0..<kind.shards { run.operatorTasks.ask(.rememberKeys(shard: UInt32(shard), seconds)) }
            }
        }
    }

    /// No replica may forget a key before the window that was in force for its sort has passed, and no shard may keep
    /// the sorts apart before the cluster is finalized.
    func checkKeyWindows(_ group: GroupID) {
        let records = watch.records(group)
        let memory = scenario.settings.shard.memory
        // For each record, the windows in milliseconds once it is applied.
        var chosen: Int64?
        var isSeparated = false
        func windows() -> BySort<Int64> {
            let long = chosen ?? (isSeparated ? memory.chosenKeysFor : memory.keysFor).milliseconds
            return BySort { $0 == .generated && isSeparated ? min(long, memory.keysFor.milliseconds) : long }
        }
        let steps = records.map { entry, record in
            let before = windows()
            for action in (try? Action.list(from: record.details?.actions ?? [])) ?? [] {
                if case .rememberKeys(let milliseconds) = action { chosen = milliseconds }
                if case .separateKeys = action { isSeparated = true }
            }
            let after = windows()
            return (
                index: entry.index, age: record.details?.age ?? .zero, window: BySort { min(before[$0], after[$0]) }
            )
        }
        if isSeparated, watch.directory.formatFloor < FormatVersion.separateKeys {
            return fail("group \(group) has an entry that the previous release cannot read")
        }
        for host in hosts where !host.isDamaged && !host.isLost {
            guard let disk = host.disk.groups[group] else { continue }
            let horizons = disk.tables.checkpoint(at: disk.base.index).keyHorizons
            for sort in KeySort.allCases {
                guard let age = steps.first(where: { $0.index == horizons[sort] })?.age,
                    !steps.contains(where: {
                        $0.index <= disk.base.index && ($0.age - age).milliseconds >= $0.window[sort]
                    })
                else { continue }
                return fail(
                    "node \(host.name) has forgotten the \(sort) keys up to entry \(horizons[sort]) of group \(group) too early"
                )
            }
        }
    }
}
