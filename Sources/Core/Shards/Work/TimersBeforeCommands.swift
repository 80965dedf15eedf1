package import HoldfastEntities
package import HoldfastPrimitives

/// Finds the timers that must fire before a command; see `Entity.timersBeforeCommands`.
///
/// Their entries are those of any timer, so replicas of other releases apply them alike.
extension ShardMachine {
    @inline(__always)
    var hasTimers: Bool { work.count > 0 || !changingTimers.isEmpty }

    /// Whether such a timer of the entity is due, and its command is not in the log yet.
    ///
    /// False while the state is not ready, as no command is decided then.
    @inline(__always)
    package mutating func hasOverdueTimer(_ entity: [UInt8], wall: WallTime, at instant: Instant) -> Bool {
        hasTimers && isTimerOverdue(entity, wall: wall, at: instant)
    }

    @inline(never)
    private mutating func isTimerOverdue(_ entity: [UInt8], wall: WallTime, at instant: Instant) -> Bool {
        guard !runtime.timersBeforeCommands.isEmpty else { return false }
        clock.read(at: instant, wall: wall)
        guard let due = nextExpiry(of: entity)?.due, due <= Moment(clock.time),
            let position = entities.position(of: entity), case .ready = entities.availability(of: position, on: .newest)
        else { return false }
        return (try? checkAvailability(of: entity)) != nil
    }

    /// When the first of them is due once all proposals are committed; nil if the entity has none.
    @inline(__always)
    package mutating func expiry(of entity: [UInt8]) -> Moment? { hasTimers ? nextExpiry(of: entity)?.due : nil }

    /// The one that is due first; nil if the entry that sets it is not committed.
    package mutating func nextTimerBeforeCommands(of entity: [UInt8]) -> WorkItem? {
        guard let key = nextExpiry(of: entity)?.key, changingTimers[key] == nil else { return nil }
        return work.timer(key)
    }

    /// The one that is due first once all proposals are committed.
    @inline(never)
    mutating func nextExpiry(of entity: [UInt8]) -> (key: TimerKey, due: Moment)? {
        var first: (key: TimerKey, due: Moment)?
        for name in runtime.timersBeforeCommands where work.mayHaveTimer(named: name) {
            let key = TimerKey(entity: String(decoding: entity, as: UTF8.self), name: name)
            if let due = nextRun(of: key), first.map({ due < $0.due }) ?? true { first = (key, due) }
        }
        return first
    }

    private mutating func nextRun(of key: TimerKey) -> Moment? {
        guard !isChanging(key) else { return newestTimer(key)?.due }
        guard let item = work.timer(key), item.parked == nil, settling[item.id] == nil else { return nil }
        // Otherwise the entity would refuse all commands, even one that replaces the timer.
        if schedule?.unreadableTimers.contains(item.id) == true { return nil }
        let due = completing.contains(item.id) ? work.rearmed(item, at: clock.time)?.due : item.due
        return due.map { Moment(milliseconds: $0) }
    }
}
