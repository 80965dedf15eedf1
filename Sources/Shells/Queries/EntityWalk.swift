import HoldfastExpressions
import HoldfastJSON
package import HoldfastProtocol
package import HoldfastShards

/// The state of a walk over a shard's entities, which makes one page of a list or of an aggregate.
package struct EntityWalk {
    private let limit: Int
    /// Nil unless the selection has a tag.
    private let tagged: EntitySelection?
    private let isExact: Bool
    private let condition: RowCondition?
    /// Whether the result depends on the state of each entity that matches.
    private let needsStates: Bool
    private let select: RowCondition?
    private var result: Result
    /// The expressions of `result`.
    private let values: [RowCondition]
    private var hasCheckedNames = false
    private let timer: PageTimer?
    private var count = 0
    package private(set) var isFull = false

    // Only one is in use. They are not payloads of `Result`, which would copy them for each row.
    private var entities: [ListedEntity] = []
    private var bytes = 0
    private var ranking: Ranking?
    private var aggregate = Aggregate()
    private var grouping = Grouping()
    /// The value of `group-by`, for an aggregate.
    private var groupKey: RowCondition?
    /// The last rows, which have one key and are in neither `aggregate` nor `grouping` yet. A key is often a prefix of the id.
    private var run = Grouping.Group(key: .null, aggregate: Aggregate())

    private enum Result {
        case list
        case revisions
        case ranking(key: RowCondition)
        case aggregate(sum: RowCondition?, min: RowCondition?, max: RowCondition?)
    }

    private static let rowsPerCheck = 64

    /// - Parameter timer: ends the page early. Without one, the page ends only when it is full.
    package init(_ selection: EntitySelection, timer: PageTimer? = nil) throws(ConditionError) {
        self.timer = timer
        let (members, schema) = (selection.stateMembers, selection.stateSchema)
        func value(_ text: String, isSorted: Bool = true) throws(ConditionError) -> RowCondition? {
            text.isEmpty ? nil : try RowCondition(value: text, among: members, schema: schema, isSorted: isSorted)
        }
        limit = Int(min(selection.limit, EntitySelection.limitMax))
        tagged = selection.tag.isEmpty ? nil : selection
        let use: CheckedExpression.Use = selection.result == .revisions ? .erasure : .value
        condition =
            selection.condition.isEmpty
            ? nil : try RowCondition(selection.condition, among: members, schema: schema, for: use)
        let isForFilter = selection.result == .revisions && selection.select == EntitySelection.wholeState
        select =
            selection.select.isEmpty || isForFilter
            ? nil : try RowCondition(select: selection.select, among: members, schema: schema)
        func key(_ text: String, isSorted: Bool = true) throws(ConditionError) -> RowCondition {
            // In SQL it would be the number of a column.
            guard Int(text.filter { !$0.isWhitespace }) == nil else { throw .loneConstant }
            return try RowCondition(value: text, among: members, schema: schema, isSorted: isSorted)
        }
        var values: [RowCondition?] = []
        switch selection.result {
        case .states: result = .list
        case .revisions, .idsWithoutEvents: result = isForFilter ? .list : .revisions
        case .ranking(let text):
            let order = ListOrder(text)
            // Ties go by id, which is the first column. So these mean the same as a constant and as a column's number.
            let isByID = ["0", "1"].contains(order.value.filter { !$0.isWhitespace }) && !order.isDescending
            let key = try isByID ? RowCondition(value: order.value) : key(order.value)
            values = [key]
            result = .ranking(key: key)
            ranking = Ranking(order, limit: limit)
        case .aggregate(let sum, let min, let max):
            values = try [value(sum, isSorted: false), value(min), value(max)]
            result = .aggregate(sum: values[0], min: values[1], max: values[2])
        case .groups(let text, let sum, let min, let max):
            groupKey = try key(text, isSorted: false)
            values = try [value(sum, isSorted: false), value(min), value(max), groupKey]
            result = .aggregate(sum: values[0], min: values[1], max: values[2])
        }
        isExact = selection.result != .states
        self.values = values.compactMap { $0 }
        needsStates = isForFilter || self.values.contains(where: \.usesState)
    }

    /// How the condition requires IDs to begin. The walk need not be given other entities.
    package func beginning() -> IDBeginning? { condition?.requiredBeginning() }

    /// Whether to poll `isWanted` now.
    package var isCheckDue: Bool {
        // For a nonmutating getter, a caller in another module copies the whole walk for each row.
        mutating get { count % Self.rowsPerCheck == 0 }
    }

    /// - Parameters:
    ///   - isHidden: the entity is in quarantine because its replicas differ.
    ///   - stale: tells which states the serving code has not made.
    package mutating func take(_ row: EntityRow, isHidden: Bool, _ stale: StaleStates) throws(ConditionError) {
        // Before any expression runs, as its error could show an entity that the caller's token does not allow.
        if tagged?.admitsTag(of: row.entity) == false { return endRow() }
        let stored = row.stored()
        let isReadable = !stored.isQuarantined && !isHidden && !(isExact && stale.isOfOtherCode(stored))
        let state = isReadable ? stored.state : nil
        try RowCondition.Row.borrowing(id: row.entity, revision: stored.revision, state: state) {
            (row) throws(ConditionError) in
            // A plain list shows that a state is missing. Other results would silently be wrong.
            if isExact, !isReadable, condition?.usesState == true { throw .unreadable(row) }
            // Entities of revision 0 do not exist.
            guard stored.revision > 0 || stored.isQuarantined, try condition?.holds(for: row) ?? true else { return }
            if needsStates, !isReadable { throw .unreadable(row) }
            try add(row, unapplied: stored.unappliedCount)
        }
        if !hasCheckedNames, let state, stored.revision > 0 {
            try select?.checkQuotedNames(state: state)
            hasCheckedNames = try condition?.checkNames(state: state) ?? true
            for value in values { hasCheckedNames = try value.checkNames(state: state) && hasCheckedNames }
        }
        endRow()
    }

    /// Takes a stored row without copying it. The entity must not be hidden or erased.
    /// - Returns: false if the row needs `take`, as the first one does, and one that the serving code has not made.
    package mutating func takeInPlace(
        id: UnsafeRawBufferPointer, revision: UInt64, state: UnsafeRawBufferPointer, version: UInt32?,
        _ stale: StaleStates
    ) throws(ConditionError) -> Bool {
        if tagged?.admitsTag(of: Array(id)) == false {
            endRow()
            return true
        }
        guard hasCheckedNames, revision > 0, !stale.isOfOtherCode(state, version: version) else { return false }
        let row = RowCondition.Row(id: id, revision: revision, state: state)
        if try condition?.holds(for: row) ?? true { try add(row, isLastID: true) }
        endRow()
        return true
    }

    private mutating func endRow() {
        count += 1
        let size = (ranking?.bytes ?? bytes) + grouping.bytes
        isFull = entities.count >= limit || size >= EntitySelection.pageBytesMax || timer?.isOver == true
    }

    /// - Parameter isLastID: whether it is known to sort after all earlier rows, so that it loses a tie.
    private mutating func add(_ row: RowCondition.Row, unapplied: Int = 0, isLastID: Bool = false)
        throws(ConditionError)
    {
        switch result {
        case .list: append(try listed(row))
        case .revisions: append(ListedEntity(id: row.name, revision: row.revision &+ UInt64(unapplied), state: nil))
        case .ranking(let expression):
            let key = try expression.scalar(of: row)
            if isLastID, case .integer(let number) = key, ranking?.admitsAsLastID(number) == false { return }
            guard ranking?.admits(key, id: row.name) == true else { return }
            let entity = try listed(row)
            ranking?.add((key, entity))
        case .aggregate(let sum, let min, let max):
            let term = Int128(try sum?.integer(of: row) ?? 0)
            var extremes: Aggregate?
            if min != nil || max != nil {
                extremes = Aggregate()
                extremes?.min = try min?.scalar(of: row) ?? .null
                extremes?.max = try max?.scalar(of: row) ?? .null
            }
            if let key = try groupKey?.scalarUnlessRepeated(of: row), !run.has(key) { beginRun(of: key) }
            run.aggregate.count += 1
            run.aggregate.sum += term
            if let extremes { run.aggregate.add(extremes) }
        }
    }

    private mutating func beginRun(of key: JSONValue) {
        aggregate.add(run.aggregate)
        if groupKey != nil, run.aggregate.count > 0 { grouping.add(run.aggregate, to: run.key) }
        run = Grouping.Group(key: key, aggregate: Aggregate())
    }

    private func listed(_ row: RowCondition.Row) throws(ConditionError) -> ListedEntity {
        var shown: [UInt8]?
        if let state = row.state { shown = try select?.value(of: row) ?? Array(state) }
        return ListedEntity(id: row.name, revision: row.revision, state: shown.map(JSONText.init(checked:)))
    }

    private mutating func append(_ entity: ListedEntity) {
        entities.append(entity)
        bytes += (entity.state?.bytes.count ?? 0) + entity.id.utf8.count
    }

    /// - Parameter last: the id of the last row that was taken; nil if the shard has no more.
    package mutating func page(endingAt last: [UInt8]?) -> EntityPage {
        beginRun(of: .null)
        var page = EntityPage(entities: entities, next: last.map { String(decoding: $0, as: UTF8.self) })
        if let first = ranking?.first {
            page.entities = first.map(\.entity)
            page.keys = first.map(\.key)
        }
        if case .aggregate = result { page.aggregate = aggregate }
        if groupKey != nil { page.groups = grouping.groups }
        return orders?.published(page) ?? page
    }

    private var orders: PageOrders? {
        switch result {
        case .list, .revisions: nil
        case .ranking(let key): PageOrders(keys: key.checked.order, min: nil, max: nil, groups: nil)
        case .aggregate(_, let min, let max):
            PageOrders(keys: nil, min: min?.checked.order, max: max?.checked.order, groups: groupKey?.checked.order)
        }
    }
}
