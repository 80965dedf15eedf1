import HoldfastNode
import HoldfastOperationSupport
import HoldfastPrimitives

/// What the check of a file has to say.
///
/// A *flaw* has no right reading, and stops the load. A *doubt* has two that give different numbers, and stops it until an
/// option chooses one. A *note* stops nothing. None of them changes how a line is read.
struct Findings {
    private(set) var notes: [String] = []
    private(set) var flawCount = 0

    private let isAsWritten: Bool
    private var flaws: [FileFlaw] = []
    private var noteCounts: [Topic: Int] = [:]

    /// Many lines may give cause for such a note, so only the first ones get it.
    enum Topic { case doubt, equalLines, fraction, otherEntity, placeholder, quotes, total, width }

    private static let flawsShown = 10
    private static let notesPerTopic = 3

    init(isAsWritten: Bool) { self.isAsWritten = isAsWritten }

    mutating func add(_ flaw: FileFlaw) {
        flawCount += 1
        if flaws.count < Self.flawsShown { flaws.append(flaw) }
    }

    /// - Parameters:
    ///   - asWritten: what `--as-written` does with it, as in “counts it”.
    ///   - otherwise: how to get the other reading.
    mutating func doubt(line: Int, place: String? = nil, _ finding: String, asWritten: String, otherwise: String) {
        var flaw = FileFlaw(line: line, place: place, reason: "\(finding). --as-written \(asWritten)")
        guard !isAsWritten else { return note("\(flaw).", on: .doubt) }
        flaw.reason += "; otherwise \(otherwise)"
        add(flaw)
    }

    mutating func note(_ text: String) { notes.append(text) }

    mutating func note(_ text: @autoclosure () -> String, on topic: Topic) {
        noteCounts[topic, default: 0] += 1
        let count = noteCounts[topic, default: 0]
        guard count <= Self.notesPerTopic else { return }
        note(text() + (count == Self.notesPerTopic ? " Further such lines are not listed." : ""))
    }

    func failure(of name: String) -> OperationFailure {
        let more = flawCount > flaws.count ? ["and \(grouped(flawCount - flaws.count)) more"] : []
        let list = (flaws.map(\.description) + more).joined(separator: "\n  ")
        return OperationFailure(.usage, "malformed", "\(name) cannot be loaded, and nothing was sent:\n  \(list)")
    }
}
