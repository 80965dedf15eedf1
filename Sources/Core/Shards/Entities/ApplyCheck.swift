#if DEBUG
    import HoldfastEntities
    import HoldfastJSON

    /// Applies a decision's events a second time, as another replica would after a restart.
    extension TypedKind {
        /// The check encodes a state three times. Beyond this size, it would stall a debug build at every command.
        private static var checkedBytesMax: Int { 64 << 10 }

        /// The state that the events give on a decoded copy, as JSON; nil if the state is too large or cannot be stored.
        func replayed(_ run: EventRun, after value: some EntityValue) -> [UInt8]? {
            guard value.bytes <= Self.checkedBytesMax, let json = try? value.encoded(),
                var copy = try? states.decode(json), (try? apply(run, to: &copy)) != nil
            else { return nil }
            return try? states.encode(copy)
        }

        func check(_ next: any EntityValue, of name: String, equals expected: [UInt8]) throws(Failure) {
            guard let json = try? next.encoded(), json != expected else { return }
            throw Failure(
                .unstorable,
                "the events of \(name) gave different states when they were applied twice, so nothing happened. "
                    + "`apply` must depend only on the event and the stored state, and not on random numbers, the "
                    + "clock, or the order of a Set or Dictionary. Choose such values in `decide`, and put them into "
                    + "the event")
        }
    }
#endif
