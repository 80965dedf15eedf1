import HoldfastEntities
import HoldfastJSON
package import HoldfastPrimitives

/// Ends a counter's window on time.
///
/// An expiry is a timer, and timers can be late: after a start, behind many others, or while a restore suspends them. It
/// would then wipe the commands that came after its time. So the owner decides an overdue expiry before such a command.
/// The entries are those of any timer, so replicas of other releases apply them alike.
extension ShardMachine {
    /// Whether the entity is a counter whose window has ended, and whose expiry is not in the log yet.
    ///
    /// False while its state is not ready, as no command is decided then.
    @inline(__always)
    package mutating func hasOverdueExpiry(_ entity: [UInt8], wall: WallTime, at instant: Instant) -> Bool {
        guard work.count > 0 || !changingTimers.isEmpty else { return false }
        return isExpiryOverdue(entity, wall: wall, at: instant)
    }

    @inline(never)
    private mutating func isExpiryOverdue(_ entity: [UInt8], wall: WallTime, at instant: Instant) -> Bool {
        guard runtime.isCounter else { return false }
        clock.read(at: instant, wall: wall)
        guard let end = expiry(of: entity), end <= Moment(clock.time), let position = entities.position(of: entity),
            case .ready = entities.availability(of: position, on: .newest)
        else { return false }
        return (try? checkAvailability(of: entity)) != nil
    }

    /// The timer of a counter's expiry; nil if the entry that sets it is not committed.
    package mutating func expiryTimer(of entity: [UInt8]) -> WorkItem? {
        let key = TimerKey(expiryOf: entity)
        return changingTimers[key] == nil ? work.timer(key) : nil
    }

    /// Tells a refused caller when the counter's window ends, or that the window it asks for is not running.
    ///
    /// A refusal starts none, as that would wipe a balance although the caller was told that nothing has changed.
    @inline(never)
    func addExpiry(for command: CommandRequest, to refusal: inout CommandResult) {
        guard runtime.isCounter else { return }
        if let end = expiry(of: command.entity) {
            refusal.json = Counter.OutOfRange.json(refusal.json, expiringAt: end)
        } else if let seconds = (try? JSON.decode(Counter.Add.self, from: command.payload))?.expiresIn,
            let range = try? JSON.decode(Counter.OutOfRange.self, from: refusal.json), range.balance != 0
        {
            refusal.refusalMessage =
                "\(range). No expiry is pending, so waiting does not help: set the counter to 0, or start a window "
                + "by adding 0 with an expiry of \(seconds) s"
        }
    }

    private func expiry(of entity: [UInt8]) -> Moment? {
        let key = TimerKey(expiryOf: entity)
        return isPending(key, firing: nil) ? newestTimer(key)?.due : nil
    }
}

extension TimerKey {
    fileprivate init(expiryOf entity: [UInt8]) {
        self.init(entity: String(decoding: entity, as: UTF8.self), name: Counter.expiryTimer)
    }
}
