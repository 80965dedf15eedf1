/// Runs at most three tests at a time: a cluster test mostly waits, so that a single one would not use the machine.
///
/// First come, first served.
actor TestSlots {
    static let shared = TestSlots(3)

    private let count: Int
    private var taken = 0
    private var waiting: [(width: Int, turn: CheckedContinuation<Void, Never>)] = []

    init(_ count: Int) { self.count = count }

    /// Waits for a free slot.
    /// - Parameter isAlone: for tests that measure time: no other test runs meanwhile.
    /// - Returns: the slots to return afterwards.
    func take(isAlone: Bool) async -> Int {
        let width = isAlone ? count : 1
        if waiting.isEmpty, taken + width <= count {
            taken += width
        } else {
            await withCheckedContinuation { waiting.append((width, $0)) }
        }
        return width
    }

    func giveBack(_ width: Int) {
        taken -= width
        while let first = waiting.first, taken + first.width <= count {
            taken += first.width
            waiting.removeFirst()
            first.turn.resume()
        }
    }
}
