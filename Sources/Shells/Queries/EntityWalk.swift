import HoldfastExpressions
import HoldfastJSON
package import HoldfastProtocol
package import HoldfastShards

/// The state of a walk over a shard's entities, which makes one page of a list or of an aggregate.
package struct EntityWalk {
    private let limit: Int
    /// Nil unless the selection has a tag.
    private let tagged: EntitySelection?
    private let condition: CheckedExpression?
    /// Whether the result depends on the state of each entity that matches.
    private let needsStates: Bool
    /// It has a statement of its own, as most entities of a ranking are never shown.
    private let select: RowEvaluator?
    private let result: Result
    /// The expressions of `result`.
    private let values: [CheckedExpression]
    /// Evaluates `condition` and `values`; nil if there are none.
    private let evaluator: RowEvaluator?
    private let timer: PageTimer?
    private var count = 0
    package private(set) var isFull = false

    // Only one is in use. They are not payloads of `Result`, which would copy them for each row.
    private var entities: [ListedEntity] = []
    private var bytes = 0
    private var ranking: Ranking?
    private var aggregate = Aggregate()
    private var grouping = Grouping()
    /// The last rows, which have one key and are in neither `aggregate` nor `grouping` yet. A key is often a prefix of the id.
    private var run = Grouping.Group(key: .null, aggregate: Aggregate())

    /// The numbers are positions in `values`.
    private enum Result {
        case list
        case revisions
        case ranking(key: Int)
        case aggregate(sum: Int?, min: Int?, max: Int?, groupKey: Int?)
    }

    private static let rowsPerCheck = 64

    /// - Parameter timer: ends the page early. Without one, the page ends only when it is full.
    package init(_ selection: EntitySelection, timer: PageTimer? = nil) throws(ConditionError) {
        self.timer = timer
        limit = Int(min(selection.limit, EntitySelection.limitMax))
        tagged = selection.tag.isEmpty ? nil : selection
        let condition = selection.condition.isEmpty ? nil : try selection.check(selection.condition, for: .condition)
        let isForFilter = selection.result == .revisions && selection.select == EntitySelection.wholeState
        select =
            selection.select.isEmpty || isForFilter
            ? nil : try RowEvaluator(values: [selection.check(selection.select, for: .shown)])
        var values: [CheckedExpression] = []
        func add(_ text: String, for use: CheckedExpression.Use) throws(ConditionError) -> Int {
            values.append(try selection.check(text, for: use))
            return values.count - 1
        }
        func value(_ text: String, for use: CheckedExpression.Use = .sorted) throws(ConditionError) -> Int? {
            text.isEmpty ? nil : try add(text, for: use)
        }
        switch selection.result {
        case .states: result = .list
        case .revisions, .idsWithoutEvents: result = isForFilter ? .list : .revisions
        case .ranking(let text):
            let order = ListOrder(text)
            result = .ranking(key: try add(order.value, for: .sorted))
            ranking = Ranking(order, limit: limit)
        case .aggregate(let sum, let min, let max):
            result = try .aggregate(sum: value(sum, for: .summed), min: value(min), max: value(max), groupKey: nil)
        case .groups(let text, let sum, let min, let max):
            let groupKey = try add(text, for: .grouped)
            result = try .aggregate(sum: value(sum, for: .summed), min: value(min), max: value(max), groupKey: groupKey)
        }
        self.condition = condition
        self.values = values
        evaluator = try RowEvaluator(condition, values: values)
        needsStates =
            selection.result == .states || isForFilter || select != nil || values.contains(where: \.readsState)
    }

    /// How the condition requires IDs to begin. The walk need not be given other entities.
    package func beginning() -> IDBeginning? { evaluator?.requiredBeginning() }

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
        let isReadable = !stored.isQuarantined && !isHidden && !stale.isOfOtherCode(stored)
        let state = isReadable ? stored.state : nil
        try RowTable.Row.borrowing(id: row.entity, revision: stored.revision, state: state) {
            (row) throws(ConditionError) in
            if !isReadable, condition?.readsState == true { throw .unreadable(row) }
            // Entities of revision 0 do not exist.
            guard stored.revision > 0 || stored.isQuarantined, try evaluator?.evaluate(row) ?? true else { return }
            if needsStates, !isReadable { throw .unreadable(row) }
            try add(row, unapplied: stored.unappliedCount)
        }
        endRow()
    }

    /// Takes a stored row without copying it. The entity must not be hidden or erased.
    /// - Returns: false if the row needs `take`, as one does that the serving code has not made.
    package mutating func takeInPlace(
        id: UnsafeRawBufferPointer, revision: UInt64, state: UnsafeRawBufferPointer, version: UInt32?,
        _ stale: StaleStates
    ) throws(ConditionError) -> Bool {
        if tagged?.admitsTag(of: Array(id)) == false {
            endRow()
            return true
        }
        guard revision > 0, !stale.isOfOtherCode(state, version: version) else { return false }
        let row = RowTable.Row(id: id, revision: revision, state: state)
        if try evaluator?.evaluate(row) ?? true { try add(row, isLastID: true) }
        endRow()
        return true
    }

    private mutating func endRow() {
        count += 1
        if timer?.isOver == true { isFull = true }
    }

    /// Call it when the result has grown.
    private mutating func checkSize() {
        let size = (ranking?.bytes ?? bytes) + grouping.bytes
        if entities.count >= limit || size >= EntitySelection.pageBytesMax { isFull = true }
    }

    /// Adds the entity that `evaluator` has just accepted.
    /// - Parameter isLastID: whether it is known to sort after all earlier rows, so that it loses a tie.
    @inline(__always)
    private mutating func add(_ row: RowTable.Row, unapplied: Int = 0, isLastID: Bool = false)
        throws(ConditionError)
    {
        switch result {
        case .list: append(try listed(row))
        case .revisions: append(ListedEntity(id: row.name, revision: row.revision &+ UInt64(unapplied), state: nil))
        case .ranking(let key):
            if isLastID, let number = evaluator?.integer(at: key), ranking?.admitsAsLastID(number) == false { return }
            try rank(row, by: value(at: key))
        case .aggregate(let sum, let min, let max, let groupKey):
            if let groupKey, evaluator?.isRepeated(at: groupKey) == false { enterGroup(value(at: groupKey)) }
            if let sum {
                guard let term = evaluator?.integer(at: sum) else {
                    throw .term(of: row, isNull: value(at: sum).isNull)
                }
                run.aggregate.sum += Int128(term)
            }
            run.aggregate.count += 1
            if min != nil || max != nil { addExtremes(min: value(at: min), max: value(at: max)) }
        }
    }

    private func value(at position: Int?) -> JSONValue { position.flatMap { evaluator?.value(at: $0) } ?? .null }

    private mutating func rank(_ row: RowTable.Row, by key: JSONValue) throws(ConditionError) {
        guard ranking?.admits(key, id: row.name) == true else { return }
        let entity = try listed(row)
        ranking?.add((key, entity))
        checkSize()
    }

    private mutating func addExtremes(min: JSONValue, max: JSONValue) {
        var extremes = Aggregate()
        (extremes.min, extremes.max) = (min, max)
        run.aggregate.add(extremes)
    }

    private mutating func enterGroup(_ key: JSONValue) {
        guard !run.has(key) else { return }
        beginRun(of: key)
        checkSize()
    }

    private mutating func beginRun(of key: JSONValue) {
        aggregate.add(run.aggregate)
        if isGrouped, run.aggregate.count > 0 { grouping.add(run.aggregate, to: run.key) }
        run = Grouping.Group(key: key, aggregate: Aggregate())
    }

    private var isGrouped: Bool { if case .aggregate(_, _, _, .some) = result { true } else { false } }

    private func listed(_ row: RowTable.Row) throws(ConditionError) -> ListedEntity {
        var shown = row.state.map { Array($0) }
        if shown != nil, let select, try select.evaluate(row) {
            shown = select.value(at: 0).string.map { Array($0.utf8) }
        }
        return ListedEntity(id: row.name, revision: row.revision, state: shown.map(JSONText.init(checked:)))
    }

    private mutating func append(_ entity: ListedEntity) {
        entities.append(entity)
        bytes += (entity.state?.bytes.count ?? 0) + entity.id.utf8.count
        checkSize()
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
        if isGrouped { page.groups = grouping.groups }
        return orders?.published(page) ?? page
    }

    private var orders: PageOrders? {
        func order(at position: Int?) -> ValueOrder? { position.flatMap { values[$0].order } }
        return switch result {
        case .list, .revisions: nil
        case .ranking(let key): PageOrders(keys: order(at: key), min: nil, max: nil, groups: nil)
        case .aggregate(_, let min, let max, let groupKey):
            PageOrders(keys: nil, min: order(at: min), max: order(at: max), groups: order(at: groupKey))
        }
    }
}
