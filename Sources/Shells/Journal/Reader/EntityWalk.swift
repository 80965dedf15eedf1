import HoldfastJSON
import HoldfastProtocol
import HoldfastShards

/// The state of a walk over a shard's entities, which makes one page of a list or of an aggregate.
struct EntityWalk {
    private let limit: Int
    private let isExact: Bool
    private let condition: RowCondition?
    /// Whether any expression uses the state.
    private let needsStates: Bool
    private let select: RowCondition?
    private var result: Result
    /// The expressions of `result`.
    private let values: [RowCondition]
    private var hasCheckedNames = false
    private let end = ContinuousClock.now + Self.timeMax
    private var count = 0
    private(set) var isFull = false

    // Only one is in use. They are not payloads of `Result`, which would copy them for each row.
    private var entities: [ListedEntity] = []
    private var bytes = 0
    private var ranking: Ranking?
    private var aggregate = Aggregate()
    private var grouping = Grouping()
    /// The value of `group-by`, for an aggregate.
    private var groupKey: RowCondition?

    private enum Result {
        case list
        case revisions
        case ranking(key: RowCondition)
        case aggregate(sum: RowCondition?, min: RowCondition?, max: RowCondition?)
    }

    /// Then other requests get the thread, and the answer is sent.
    private static let timeMax = Duration.milliseconds(50)
    private static let rowsPerCheck = 64

    init(_ selection: EntitySelection) throws(ConditionError) {
        let members = selection.stateMembers
        func value(_ text: String) throws(ConditionError) -> RowCondition? {
            text.isEmpty ? nil : try RowCondition(value: text, among: members)
        }
        limit = Int(min(selection.limit, EntitySelection.limitMax))
        condition = selection.condition.isEmpty ? nil : try RowCondition(selection.condition, among: members)
        select = selection.select.isEmpty ? nil : try RowCondition(select: selection.select, among: members)
        func key(_ text: String) throws(ConditionError) -> RowCondition {
            // In SQL it would be the number of a column.
            guard Int(text.filter { !$0.isWhitespace }) == nil else { throw .loneConstant }
            return try RowCondition(value: text, among: members)
        }
        var values: [RowCondition?] = []
        switch selection.result {
        case .states: result = .list
        case .revisions, .idsWithoutEvents: result = .revisions
        case .ranking(let text):
            let order = ListOrder(text)
            // Ties go by id, which is the first column. So these mean the same as a constant and as a column's number.
            let isByID = ["0", "1"].contains(order.value.filter { !$0.isWhitespace }) && !order.isDescending
            let key = try isByID ? RowCondition(value: order.value) : key(order.value)
            values = [key]
            result = .ranking(key: key)
            ranking = Ranking(order, limit: limit)
        case .aggregate(let sum, let min, let max):
            values = try [value(sum), value(min), value(max)]
            result = .aggregate(sum: values[0], min: values[1], max: values[2])
        case .groups(let text, let sum, let min, let max):
            groupKey = try key(text)
            values = try [value(sum), value(min), value(max), groupKey]
            result = .aggregate(sum: values[0], min: values[1], max: values[2])
        }
        isExact = if case .list = result { false } else { true }
        self.values = values.compactMap { $0 }
        needsStates = self.values.contains(where: \.usesState)
    }

    /// Whether to poll `isWanted` now.
    var isCheckDue: Bool { count % Self.rowsPerCheck == 0 }

    /// - Parameters:
    ///   - isHidden: the entity is in quarantine because its replicas differ.
    ///   - stale: tells which states the serving code has not made.
    mutating func take(_ row: EntityRow, isHidden: Bool, _ stale: StaleStates) throws(ConditionError) {
        count += 1
        let stored = row.stored()
        let isReadable = !stored.isQuarantined && !isHidden && !(isExact && stale.isOfOtherCode(stored))
        let state = isReadable ? stored.state : nil
        // A plain list shows that a state is missing. Other results would silently be wrong.
        if isExact, !isReadable, condition?.usesState == true { throw .unreadable(row.entity) }
        // Entities of revision 0 do not exist.
        if stored.revision > 0 || stored.isQuarantined,
            try condition?.holds(id: row.entity, revision: stored.revision, state: state) ?? true
        {
            if needsStates, !isReadable { throw .unreadable(row.entity) }
            try add(row.entity, stored, state)
        }
        if !hasCheckedNames, let state, stored.revision > 0 {
            try select?.checkQuotedNames(state: state)
            hasCheckedNames = try condition?.checkNames(state: state) ?? true
            for value in values { hasCheckedNames = try value.checkNames(state: state) && hasCheckedNames }
        }
        // An expression may use up the page's time with a single row.
        let readsClock = isCheckDue || condition != nil || select != nil || !values.isEmpty
        let size = (ranking?.bytes ?? bytes) + grouping.bytes
        isFull =
            entities.count >= limit || size >= EntitySelection.pageBytesMax
            || (readsClock && ContinuousClock.now >= end)
    }

    /// Takes a stored row without copying it, if it only counts, adds plain members, or stays outside of a ranking. Most
    /// rows of a sum or a top ten do. The entity must not be hidden or erased.
    /// - Returns: false if the row needs `take`.
    mutating func takeInPlace(_ row: StateRows.Borrowed, _ stale: StaleStates) -> Bool {
        guard hasCheckedNames, condition == nil, groupKey == nil, row.revision > 0,
            !stale.isOfOtherCode(StoredState(revision: row.revision, state: [], version: row.version))
        else { return false }
        switch result {
        case .list, .revisions: return false
        case .ranking(let expression):
            guard let key = expression.plainMember?.integer(in: row.state), ranking?.admitsAsLastID(key) == false
            else { return false }
        case .aggregate(let sum, let min, let max):
            let term = sum?.plainMember?.integer(in: row.state)
            let least = min?.plainMember?.integer(in: row.state)
            let most = max?.plainMember?.integer(in: row.state)
            guard sum == nil || term != nil, min == nil || least != nil, max == nil || most != nil else { return false }
            aggregate.count += 1
            aggregate.sum += Int128(term ?? 0)
            if least != nil || most != nil {
                var part = Aggregate()
                part.min = least.map(JSONValue.integer) ?? .null
                part.max = most.map(JSONValue.integer) ?? .null
                aggregate.add(part)
            }
        }
        count += 1
        isFull = isCheckDue && ContinuousClock.now >= end
        return true
    }

    private mutating func add(_ id: [UInt8], _ stored: StoredState, _ state: [UInt8]?) throws(ConditionError) {
        let revision = stored.revision
        var name: String { String(decoding: id, as: UTF8.self) }
        switch result {
        case .list: append(try listed(id, revision, state))
        case .revisions:
            append(ListedEntity(id: name, revision: revision &+ UInt64(stored.unappliedCount), state: nil))
        case .ranking(let expression):
            let key = try expression.scalar(id: id, revision: revision, state: state)
            guard ranking?.admits(key, id: name) == true else { return }
            let entity = try listed(id, revision, state)
            ranking?.add((key, entity))
        case .aggregate(let sum, let min, let max):
            var part = Aggregate()
            part.count = 1
            part.sum = Int128(try sum?.integer(id: id, revision: revision, state: state) ?? 0)
            part.min = try min?.scalar(id: id, revision: revision, state: state) ?? .null
            part.max = try max?.scalar(id: id, revision: revision, state: state) ?? .null
            aggregate.add(part)
            if let groupKey { grouping.add(part, to: try groupKey.scalar(id: id, revision: revision, state: state)) }
        }
    }

    private func listed(_ id: [UInt8], _ revision: UInt64, _ state: [UInt8]?) throws(ConditionError) -> ListedEntity {
        var shown = state
        if let select, let state { shown = try select.value(id: id, revision: revision, state: state) }
        return ListedEntity(
            id: String(decoding: id, as: UTF8.self), revision: revision, state: shown.map(JSONText.init(checked:)))
    }

    private mutating func append(_ entity: ListedEntity) {
        entities.append(entity)
        bytes += (entity.state?.bytes.count ?? 0) + entity.id.utf8.count
    }

    /// - Parameter last: the id of the last row that was taken; nil if the shard has no more.
    func page(endingAt last: [UInt8]?) -> EntityPage {
        var page = EntityPage(entities: entities, next: last.map { String(decoding: $0, as: UTF8.self) })
        if let first = ranking?.first {
            page.entities = first.map(\.entity)
            page.keys = first.map(\.key)
        }
        if case .aggregate = result { page.aggregate = aggregate }
        if groupKey != nil { page.groups = grouping.groups }
        return page
    }
}
