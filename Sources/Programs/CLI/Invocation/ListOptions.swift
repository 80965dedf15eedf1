import ArgumentParser
import HoldfastEntities
import HoldfastNode
import HoldfastProtocol

/// The order and the length of a list of entities.
struct ListOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            """
            Sort by a field or an expression; add desc to reverse the order. Sorting requires a --limit of \
            1,024 at most.
            """,
            valueName: "value"))
    var orderBy: String?

    @Option(
        help: ArgumentHelp("The maximum number of entities to list. Default: all.", valueName: "n"),
        transform: WholeNumber.option)
    var limit: Int?

    /// Entities in one request.
    private static let pageLimit = 1_024

    func validate() throws {
        if let limit, limit < 1 { throw ValidationError("--limit is \(limit); it must be at least 1.") }
        guard orderBy == nil || (limit ?? .max) <= Self.pageLimit else {
            throw ValidationError("--order-by needs a --limit from 1 to \(Self.pageLimit).")
        }
    }

    /// Passes each page of the list to `take`, as soon as it has arrived.
    /// - Returns: the cursor of the next page, if the limit has ended the list.
    @discardableResult
    func list(
        _ kind: String, _ filter: FilterOptions, select: String = "", after: String? = nil, in options: ClusterOptions,
        _ output: OutputOptions, take: ([ListedEntity]) throws -> Void
    ) async throws -> String? {
        // It may come from a variable that is not set.
        for (option, text) in [("--prefix", filter.prefix), ("--where", filter.condition), ("--order-by", orderBy)]
        where text == "" && !output.json {
            StandardError.line("\(option) is empty, and has no effect.")
        }
        return try await options.withCluster { cluster in
            let questions = try await cluster.questions(about: kind, timeout: options.limit)
            var query = filter.query
            query[.select] = select
            query[.order] = orderBy
            var cursor = after
            var left = limit ?? .max
            // A page reads one more entity to see whether it is the last. A full one would need another request for that.
            let pageLimit = orderBy == nil ? Self.pageLimit - 1 : Self.pageLimit
            while true {
                let page = try await questions.list(query, after: cursor, limit: min(left, pageLimit))
                try take(page.entities)
                left -= page.entities.count
                cursor = page.next
                guard page.next != nil, left > 0 else { return page.next }
            }
        }
    }
}
