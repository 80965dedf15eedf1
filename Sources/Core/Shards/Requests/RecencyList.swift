/// Small integers in the order of their last use. Every operation takes constant time.
///
/// A doubly linked list over positions in another array.
struct RecencyList: Sendable {
    private var links: [Link] = []
    /// The least recently used one; -1 if empty.
    private(set) var oldest = -1
    private(set) var newest = -1
    private(set) var count = 0

    private struct Link {
        /// -1 at the ends of the list.
        var older: Int32
        var newer: Int32

        static var absent: Link { Link(older: -2, newer: -2) }
        var isIn: Bool { older >= -1 }
    }

    func contains(_ position: Int) -> Bool { position < links.count && links[position].isIn }

    /// The same list after each position has moved.
    func moved(to positions: [Int]) -> RecencyList {
        var list = RecencyList()
        var next = oldest
        while next >= 0 {
            list.use(positions[next])
            next = Int(links[next].newer)
        }
        return list
    }

    /// Makes `position` the newest; adds it if necessary.
    mutating func use(_ position: Int) {
        if newest == position { return }
        remove(position)
        while links.count <= position { links.append(.absent) }
        links[position] = Link(older: Int32(newest), newer: -1)
        if newest >= 0 { links[newest].newer = Int32(position) } else { oldest = position }
        newest = position
        count += 1
    }

    /// Removes `position`, if present.
    mutating func remove(_ position: Int) {
        guard contains(position) else { return }
        let link = links[position]
        if link.older >= 0 { links[Int(link.older)].newer = link.newer } else { oldest = Int(link.newer) }
        if link.newer >= 0 { links[Int(link.newer)].older = link.older } else { newest = Int(link.older) }
        links[position] = .absent
        count -= 1
    }
}
