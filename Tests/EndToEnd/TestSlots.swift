/// Runs at most four tests at a time: a cluster test mostly waits, so that a single one would not use the machine.
///
/// First come, first served, except that tests which run alone come last: the other slots would idle before each.
actor TestSlots {
    static let shared = TestSlots(4)

    private let count: Int
    private var taken = 0
    private var waiting: [(width: Int, turn: CheckedContinuation<Void, Never>)] = []

    init(_ count: Int) { self.count = count }

    /// Waits for a free slot.
    /// - Parameter isAlone: for tests that measure time: no other test runs meanwhile.
    /// - Returns: the slots to return afterwards.
    func take(isAlone: Bool) async -> Int {
        let width = isAlone ? count : 1
        await withCheckedContinuation { turn in
            waiting.insert((width, turn), at: waiting.firstIndex { $0.width > width } ?? waiting.endIndex)
            admit()
        }
        return width
    }

    func giveBack(_ width: Int) {
        taken -= width
        admit()
    }

    private func admit() {
        while let first = waiting.first, taken + first.width <= count {
            taken += first.width
            waiting.removeFirst()
            first.turn.resume()
        }
    }
}
