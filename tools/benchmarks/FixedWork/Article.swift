#if MACROS
    import HoldfastMacros

    /// The counter, as an author writes it who leaves the rest to macros.
    @Entity("article") struct Article {
        var sold: Int64 = 0

        enum Event { case sold(by: Int64) }

        mutating func apply(_ event: Event) {
            switch event {
            case .sold(let count): sold += count
            }
        }

        enum Denial: Error, Codable { case tooMany }

        @Command func increment(by count: Int64) throws(Denial) -> Decision<Event, Int64> {
            let (sum, isTooMany) = sold.addingReportingOverflow(count)
            guard !isTooMany else { throw .tooMany }
            return Decision(.sold(by: count), reply: sum)
        }
    }
#endif
