import HoldfastNode
import HoldfastOperationSupport
import HoldfastPrimitives

/// What the check of a file has to say.
///
/// A *flaw* has no right reading, and stops the load. A *doubt* has two that give different numbers, and stops it until an
/// option chooses one. A *note* stops nothing. None of them changes how a line is read.
struct Findings {
    private(set) var flawCount = 0

    private let isAsWritten: Bool
    private var flaws: [FileFlaw] = []
    /// The last example of a topic has that topic, so that it can say how many more there are.
    private var examples: [(text: String, lastOf: Topic?)] = []
    private var counts: [Topic: Int] = [:]

    /// Many lines may give cause for such a note, so only the first ones get it.
    enum Topic: Hashable {
        /// Each kind of doubt is a separate topic, identified by what `--as-written` does with it.
        case doubt(String)
        case equalLines, fraction, otherEntity, placeholder, quotes, totalWord, width
    }

    private static let flawsShown = 10
    private static let notesPerTopic = 3

    init(isAsWritten: Bool) { self.isAsWritten = isAsWritten }

    var notes: [String] {
        examples.map { text, topic in
            let more = (topic.flatMap { counts[$0] } ?? 0) - Self.notesPerTopic
            return more > 0 ? "\(text) The file has \(counted(more, "more such line"))." : text
        }
    }

    mutating func add(_ flaw: FileFlaw) {
        flawCount += 1
        if flaws.count < Self.flawsShown || flaw.isFinal { flaws.append(flaw) }
    }

    /// - Parameters:
    ///   - asWritten: what `--as-written` does with it, as in “counts it”.
    ///   - otherwise: how to get the other reading.
    mutating func doubt(line: Int, place: String? = nil, _ finding: String, asWritten: String, otherwise: String) {
        var flaw = FileFlaw(line: line, place: place, reason: "\(finding). --as-written \(asWritten)")
        guard !isAsWritten else { return note("\(flaw).", on: .doubt(asWritten)) }
        flaw.reason += "; otherwise \(otherwise)"
        flawCount += 1
        counts[.doubt(asWritten), default: 0] += 1
        // `--as-written` accepts all doubts at once, so the reader must see every kind first.
        if flaws.count < Self.flawsShown || counts[.doubt(asWritten)] == 1 { flaws.append(flaw) }
    }

    mutating func note(_ text: String) { examples.append((text, nil)) }

    mutating func note(_ text: @autoclosure () -> String, on topic: Topic) {
        counts[topic, default: 0] += 1
        let count = counts[topic, default: 0]
        guard count <= Self.notesPerTopic else { return }
        examples.append((text(), count == Self.notesPerTopic ? topic : nil))
    }

    func failure(of name: String) -> OperationFailure {
        let more = flawCount > flaws.count ? ["and \(grouped(flawCount - flaws.count)) more"] : []
        let list = (flaws.map(\.description) + more).joined(separator: "\n  ")
        return OperationFailure(.usage, "malformed", "\(name) cannot be loaded, and nothing was sent:\n  \(list)")
    }
}
