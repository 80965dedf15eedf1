/// A dictionary in the order of its keys, stored in pages. Unlike a hash table it never moves all elements at once,
/// which would stall the node's loop when there are a million.
struct SortedMap<Key: Comparable & Sendable, Value: Sendable>: Sendable {
    typealias Element = (key: Key, value: Value)

    /// None is empty, unless it is the only one: a map that fills and empties all the time keeps that memory.
    private var pages: [[Element]] = []
    private(set) var count = 0

    private static var pageMax: Int { 128 }

    var first: Element? { pages.first?.first }

    subscript(key: Key) -> Value? {
        get {
            let (page, offset, isFound) = position(of: key)
            return isFound ? pages[page][offset].value : nil
        }
        set {
            let (page, offset, isFound) = position(of: key)
            if let newValue {
                if isFound { pages[page][offset].value = newValue } else { insert((key, newValue), page, offset) }
            } else if isFound {
                count -= 1
                pages[page].remove(at: offset)
                if pages[page].isEmpty, pages.count > 1 {
                    pages.remove(at: page)
                } else if page < pages.count - 1, pages[page].count * 4 < pages[page].capacity {
                    // A few long-lived elements must not keep the memory of a full page.
                    pages[page] = pages[page].map { $0 }
                }
            }
        }
    }

    /// The elements from `key` on, ascending.
    func elements(from key: Key) -> Elements {
        let (page, offset, _) = position(of: key)
        return Elements(pages: pages, page: page, offset: offset)
    }

    struct Elements: Sequence, IteratorProtocol {
        fileprivate let pages: [[(key: Key, value: Value)]]
        fileprivate var page: Int
        fileprivate var offset: Int

        mutating func next() -> (key: Key, value: Value)? {
            if page < pages.count, offset == pages[page].count {
                page += 1
                offset = 0
            }
            guard page < pages.count else { return nil }
            offset += 1
            return pages[page][offset - 1]
        }
    }

    /// - Complexity: linear in the pages before `key`.
    func count(below key: Key) -> Int {
        let (page, offset, _) = position(of: key)
        return pages[..<page].reduce(offset) { $0 + $1.count }
    }

    private mutating func insert(_ element: Element, _ page: Int, _ offset: Int) {
        count += 1
        // Ascending keys fill their pages.
        guard !pages.isEmpty, offset < Self.pageMax else { return pages.append([element]) }
        if offset == pages[page].count { pages[page].append(element) } else { pages[page].insert(element, at: offset) }
        guard pages[page].count > Self.pageMax else { return }
        let (full, half) = (pages[page], Self.pageMax / 2)
        pages.replaceSubrange(page...page, with: [Array(full[..<half]), Array(full[half...])])
    }

    /// Where the key is, or belongs.
    private func position(of key: Key) -> (page: Int, offset: Int, isFound: Bool) {
        guard !pages.isEmpty else { return (0, 0, false) }
        let page = Self.search(pages.count - 1) { pages[$0][pages[$0].count - 1].key < key }
        let elements = pages[page]
        let offset = Self.search(elements.count) { elements[$0].key < key }
        return (page, offset, offset < elements.count && elements[offset].key == key)
    }

    /// The first number for which `isBefore` is false; `end` if there is none below it.
    @inline(__always)
    private static func search(_ end: Int, isBefore: (Int) -> Bool) -> Int {
        var low = 0
        var high = end
        while low < high {
            let middle = (low + high) / 2
            if isBefore(middle) { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
