package import HoldfastEntities

/// How far the lines of a file have been sent, so that loading it again sends only what is missing.
///
/// Its id is a hash of the lines. It holds hashes, counts and log positions, and no entity's id, so an erasure need not
/// change it. Lines are counted without the header and blank lines.
package struct LoadRecord: Entity, Hashable {
    package static let kind = "holdfast-load"
    package static let commands: Commands<Self> = [
        "begin": Begin.self, "advance": Advance.self, "restart": Restart.self,
    ]

    /// Nil if the load has not begun.
    package var plan: Plan?
    package var begunAt: Moment?
    /// So many lines have their answer.
    package var done = 0
    /// No later line has been sent. Those between `done` and here are in doubt.
    package var sent = 0
    /// How many of the lines that are done were refused.
    package var refused = 0
    /// A position in the feed of the loaded kind, before every line.
    package var start = ""
    /// A position before every attempt to send a line in doubt.
    package var beforeDoubt = ""
    /// A position after every line that is done. A log without it has been set back.
    package var afterDone = ""

    package init() {}

    /// Hashes by which a load is compared with other files.
    package struct Content: Codable, Hashable, Sendable {
        package var lines: Int
        /// Of the first line.
        package var head: String
        /// Of the first line's unused values, or of how the keys were made; the loader's `Opening` reads it.
        package var opening: String?
        /// Of all lines in their order.
        package var order: String
        /// Of the values that no command uses.
        package var unused: String

        package init(lines: Int, head: String, opening: String?, order: String, unused: String) {
            self.lines = lines
            self.head = head
            self.opening = opening
            self.order = order
            self.unused = unused
        }
    }

    /// What a load sends.
    package struct Plan: Codable, Hashable, Sendable {
        package var content: Content
        /// The lines between two updates of the record.
        package var step: Int
        /// For a file that has grown: the load that has sent its first `skipped` lines.
        package var previous: String?
        package var skipped: Int

        package init(content: Content, step: Int, previous: String?, skipped: Int) {
            self.content = content
            self.step = step
            self.previous = previous
            self.skipped = skipped
        }
    }

    package enum Event: Codable, Hashable, Sendable {
        case begun(plan: Plan, position: String, at: Moment)
        case advanced(done: Int, sent: Int, refused: Int, position: String)
        case restarted(position: String)
    }

    package mutating func apply(_ event: Event) {
        switch event {
        case .begun(let plan, let position, let moment):
            self.plan = plan
            begunAt = moment
            done = plan.skipped
            sent = plan.skipped
            start = position
            beforeDoubt = position
            afterDone = position
        case .advanced(let done, let sent, let refused, let position):
            if self.sent <= done { beforeDoubt = position }
            self.done = done
            self.sent = sent
            self.refused = refused
            afterDone = position
        case .restarted(let position):
            done = plan?.skipped ?? 0
            refused = 0
            start = position
            beforeDoubt = position
            afterDone = position
        }
    }

    /// Every command replies with the record, and changes nothing if another loader was first.
    private func deciding(_ event: Event) -> Decision<Event, LoadRecord> {
        var next = self
        next.apply(event)
        return Decision(event, reply: next)
    }

    package struct Begin: Command {
        package var plan: Plan
        package var position: String

        package init(plan: Plan, position: String) {
            self.plan = plan
            self.position = position
        }

        package func decide(_ record: LoadRecord, in context: Context) -> Decision<Event, LoadRecord> {
            guard record.plan == nil else { return .reply(record) }
            return record.deciding(.begun(plan: plan, position: position, at: context.now))
        }
    }

    /// Records that some lines have their answer, and that the next ones may be sent.
    package struct Advance: Command {
        /// `done` before and after these lines.
        package var from: Int
        package var done: Int
        package var sent: Int
        /// The total so far.
        package var refused: Int
        /// Read after the answers came.
        package var position: String

        package init(from: Int, done: Int, sent: Int, refused: Int, position: String) {
            self.from = from
            self.done = done
            self.sent = sent
            self.refused = refused
            self.position = position
        }

        package func decide(_ record: LoadRecord) -> Decision<Event, LoadRecord> {
            guard record.plan != nil, record.done == from else { return .reply(record) }
            return record.deciding(
                .advanced(done: done, sent: max(sent, record.sent), refused: refused, position: position))
        }
    }

    /// Puts all lines that were sent in doubt, because a restore or recovery may have undone some.
    package struct Restart: Command {
        /// The `afterDone` that the logs no longer have.
        package var lost: String
        package var position: String

        package init(lost: String, position: String) {
            self.lost = lost
            self.position = position
        }

        package func decide(_ record: LoadRecord) -> Decision<Event, LoadRecord> {
            guard record.plan != nil, record.afterDone == lost else { return .reply(record) }
            return record.deciding(.restarted(position: position))
        }
    }
}
