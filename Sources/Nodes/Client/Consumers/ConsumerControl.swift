package import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol

/// Names an event of a kind without its entity's id, so that storing it does not defeat an erasure.
package struct EventPlace: Codable, Hashable, Sendable {
    package var shard: Int
    /// Its entry in the shard's log.
    package var index: UInt64
    /// Tells the events of one entry apart.
    package var revision: UInt64

    package init(shard: Int, index: UInt64, revision: UInt64) {
        self.shard = shard
        self.index = index
        self.revision = revision
    }

    init<E>(_ change: Change<E>) {
        self.init(shard: change.shard.number, index: change.index.rawValue, revision: change.revision)
    }

    package init(_ item: FeedItem) {
        self.init(shard: item.shard, index: item.event.cursor.index.rawValue, revision: item.event.revision)
    }

    /// Its position in the feed, for people.
    package func position(in kind: String) -> String { "entry \(index) of \(kind)/\(shard)" }

    package func isBefore(_ position: FeedPosition?) -> Bool {
        guard let cursors = position?.cursors, cursors.indices.contains(shard), let cursor = cursors[shard] else {
            return false
        }
        return cursor.index.rawValue >= index
    }
}

/// What a consumer's readers must know besides its position: whether it is paused, and which events are bad.
///
/// Clusters store this as a kind of its own, so it cannot become a part of `ConsumerRecord`.
package struct ConsumerControl: Entity, Hashable {
    package static let kind = "holdfast-consumer-control"
    package static let commands: Commands<Self> = ["record": Record.self]

    package var pause: Pause?
    /// The newest failure in each shard. It no longer counts once the consumer's position has passed it.
    package var failures: [HandlerFailure] = []
    /// The events that services acknowledge without calling their handlers.
    package var skipped: [EventPlace] = []
    /// The service that has last brought other `types`.
    package var service: StartedService?

    package init() {}

    package enum Pause: String, Codable, Hashable, Sendable { case byOperator, afterCrash }

    package struct HandlerFailure: Codable, Hashable, Sendable {
        package var place: EventPlace
        /// Whether the handler has trapped, instead of throwing.
        package var isCrash: Bool
    }

    package struct StartedService: Codable, Hashable, Sendable {
        /// Describes its process, for people.
        package var reader: String
        /// Sorted; empty for all.
        package var types: [String]
    }

    package enum Event: Codable, Hashable, Sendable {
        case paused
        case resumed
        case failed(failure: HandlerFailure)
        /// `forgotten` are earlier skipped events that the consumer has passed.
        case skipped(place: EventPlace, forgotten: [EventPlace])
        case started(service: StartedService)
        case reset
        case deleted
    }

    package mutating func apply(_ event: Event) {
        switch event {
        case .paused: pause = pause ?? .byOperator
        case .resumed: pause = nil
        case .failed(let failure):
            // A crashed node may start again long after an operator has dealt with the event.
            guard !skipped.contains(failure.place) else { return }
            failures = failures.filter { $0.place.shard != failure.place.shard } + [failure]
            if failure.isCrash { pause = .afterCrash }
        case .skipped(let place, let forgotten):
            failures.removeAll { $0.place == place }
            skipped = skipped.filter { $0 != place && !forgotten.contains($0) } + [place]
        case .started(let started): if started.types != service?.types { service = started }
        case .reset: (failures, skipped) = ([], [])
        case .deleted: self = ConsumerControl()
        }
    }

    /// Records an event unless it changes nothing, and replies with the service that was known before.
    package struct Record: Command {
        package var event: Event

        package func decide(_ control: ConsumerControl) throws(ConsumerRefusal) -> Decision<Event, Previous> {
            var changed = control
            changed.apply(event)
            return Decision(events: changed == control ? [] : [event], reply: Previous(service: control.service))
        }
    }

    package struct Previous: Codable, Hashable, Sendable {
        package var service: StartedService?
    }
}
