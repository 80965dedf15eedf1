package import HoldfastEntities
internal import HoldfastJSON

/// The types of a page's values, where their strings do not sort like the values. The process that merges the pages of
/// all shards needs them, because it may not know the kind's schema.
package struct PageOrders: Codable, Hashable, Sendable {
    private var keys: ValueOrder?
    private var min: ValueOrder?
    private var max: ValueOrder?
    /// Of the groups' keys, which are never converted to sort keys on a page.
    fileprivate var groups: ValueOrder?

    /// Nil if no value has such a type.
    package init?(keys: ValueOrder?, min: ValueOrder?, max: ValueOrder?, groups: ValueOrder?) {
        guard (keys ?? min ?? max ?? groups) != nil else { return nil }
        (self.keys, self.min, self.max, self.groups) = (keys, min, max, groups)
    }

    fileprivate var comparesDecimals: Bool { [keys, min, max].contains(.decimal) }

    /// The page as it is sent: with these orders, and with stored values in place of sort keys.
    package func published(_ page: EntityPage) -> EntityPage {
        var page = converted(page) { $0.value(of: $1) }
        page.orders = self
        return page
    }

    fileprivate typealias Conversion = (ValueOrder, JSONValue) -> JSONValue

    fileprivate func converted(_ page: EntityPage, by convert: Conversion) -> EntityPage {
        var page = page
        if let keys { page.keys = page.keys?.map { convert(keys, $0) } }
        page.aggregate = page.aggregate.map { converted($0, by: convert) }
        page.groups = page.groups?.map { Grouping.Group(key: $0.key, aggregate: converted($0.aggregate, by: convert)) }
        return page
    }

    fileprivate func converted(_ aggregate: Aggregate, by convert: Conversion) -> Aggregate {
        var aggregate = aggregate
        if let min { aggregate.min = convert(min, aggregate.min) }
        if let max { aggregate.max = convert(max, aggregate.max) }
        return aggregate
    }
}

/// Converts the values of pages to sort keys while they are merged, and the result back to values.
package struct PageMerge: Sendable {
    private var orders: PageOrders?
    private var hasUntypedPage = false

    package init() {}

    /// - Throws: if the leaders have compared in different ways, so that no merge could be right. Dates are exempt,
    ///   because comparing them as strings misorders them only within one millisecond.
    package mutating func sortable(_ page: EntityPage) throws(Failure) -> EntityPage {
        guard !page.entities.isEmpty || (page.aggregate?.count ?? 0) > 0 else { return page }
        if page.orders == nil { hasUntypedPage = true }
        orders = orders ?? page.orders
        guard (page.orders ?? orders) == orders, !(hasUntypedPage && orders?.comparesDecimals == true) else {
            throw Failure(
                .badExpression,
                "the shards' leaders compare this value as different types, because some run "
                    + "another version of the kind. Finish the rollout, or write CAST(… AS REAL) around a decimal")
        }
        return page.orders?.converted(page) { $0.sortable($1) } ?? page
    }

    package func result(_ aggregate: Aggregate) -> Aggregate {
        orders?.converted(aggregate) { $0.value(of: $1) } ?? aggregate
    }

    /// The groups in the order of their keys, with null last. Keys of equal value, such as the default in
    /// `ifnull(discount, 0)` and a stored `"0"`, make one group.
    package func result(_ grouping: Grouping) -> [Grouping.Group] {
        var groups = grouping.sorted
        if let order = orders?.groups {
            let keyed = groups.filter { !$0.key.isNull }.map { (key: order.sortable($0.key), group: $0) }
            var merged: [(key: JSONValue, group: Grouping.Group)] = []
            for var next in keyed.sorted(by: { $0.key.sorts(before: $1.key) }) {
                if merged.last?.key.sorts(before: next.key) == false {
                    next.group.aggregate.add(merged.removeLast().group.aggregate)
                }
                merged.append(next)
            }
            groups = merged.map(\.group) + groups.filter(\.key.isNull)
        }
        return groups.map { Grouping.Group(key: $0.key, aggregate: result($0.aggregate)) }
    }
}
