/// A checkpoint's messages, timers and effects. Its timers are compact, so that a node can start with, or copy, as many
/// as it can hold.
package struct WorkList: RandomAccessCollection, RangeReplaceableCollection, ExpressibleByArrayLiteral, Equatable,
    Sendable
{
    private enum Row {
        case timer(UInt64, CompactTimer)
        case other(WorkItem)
    }

    private var rows: [Row] = []
    private var templates = TimerTemplates()

    package init() {}
    package init(arrayLiteral items: WorkItem...) { self.init(items) }

    package var startIndex: Int { 0 }
    package var endIndex: Int { rows.count }

    package subscript(position: Int) -> WorkItem {
        switch rows[position] {
        case .timer(let id, let timer): timer.item(id)
        case .other(let item): item
        }
    }

    package mutating func append(_ item: WorkItem) { rows.append(row(of: item)) }

    package mutating func replaceSubrange(_ range: Range<Int>, with items: some Collection<WorkItem>) {
        rows.replaceSubrange(range, with: items.map { row(of: $0) })
    }

    package static func == (left: WorkList, right: WorkList) -> Bool { left.elementsEqual(right) }

    /// The items in the order of their numbers.
    var ascending: some Sequence<WorkItem> {
        let ids = map(\.id)
        return indices.sorted { ids[$0] < ids[$1] }.lazy.map { self[$0] }
    }

    private mutating func row(of item: WorkItem) -> Row {
        templates.compact(item).map { .timer(item.id, $0) } ?? .other(item)
    }
}
