internal import HoldfastPrimitives
internal import HoldfastSimulator

/// Matches an entity's committed records with what callers saw, and checks their order.
struct ObservedEntity {
    var records: [EntryRecord] = []
    var seen: [Observation] = []
    var findings: [String] = []
    /// The observation that belongs to each record.
    private(set) var owners: [Int?] = []
    /// The revisions before and after each observation; nil if it has no record.
    private var ranges: [Revisions?] = []
    /// Answers without a record, by the revision that they name.
    private var answers: [UInt64: [Int]] = [:]
    /// Refusals without a record, with the revisions at which they may have been decided.
    private var refusals: [(position: Int, revisions: ClosedRange<UInt64>)] = []

    private struct Revisions {
        var before: UInt64
        var after: UInt64
    }

    /// Finds each record's request, and each answer's revision.
    mutating func match() {
        var requests: [RequestID: Int] = [:]
        for (position, one) in seen.enumerated() { if let id = one.request?.identity { requests[id] = position } }
        ranges = Array(repeating: nil, count: seen.count)
        var matched: Set<Int> = []
        for record in records {
            let owner = record.request.flatMap { requests[$0.identity] }
            owners.append(owner)
            guard let owner else { continue }
            if !matched.insert(owner).inserted {
                findings.append(
                    "\(seen[owner].summary) took effect twice, the second time at revision \(record.firstRevision)")
            }
            let count = (try? JSONList.elements(record.events).count) ?? 0
            ranges[owner] = Revisions(before: record.firstRevision - 1, after: record.firstRevision - 1 + UInt64(count))
        }
        for (position, one) in seen.enumerated() where ranges[position] == nil {
            guard case .replied(let revision, _) = one.outcome else { continue }
            ranges[position] = Revisions(before: revision, after: revision)
            answers[revision, default: []].append(position)
        }
    }

    /// If one request was answered before another was sent, it must come first.
    mutating func checkOrder() {
        let asked = seen.indices.sorted { seen[$0].invoked < seen[$1].invoked }
        let answered = seen.indices.filter { seen[$0].outcome != .unknown }.sorted {
            seen[$0].responded < seen[$1].responded
        }
        var floors = Array(repeating: UInt64(0), count: seen.count)
        var next = 0
        var floor = UInt64(0)
        var highest = 0
        for position in asked {
            while next < answered.count, seen[answered[next]].responded < seen[position].invoked {
                if let range = ranges[answered[next]], range.after > floor {
                    floor = range.after
                    highest = answered[next]
                }
                next += 1
            }
            floors[position] = floor
            guard let range = ranges[position], range.before < floor else { continue }
            findings.append(
                "\(seen[position].summary) was asked after \(seen[highest].summary) had got its response at revision \(floor), "
                    + "and saw revision \(range.before)")
        }
        for position in seen.indices where ranges[position] == nil {
            guard case .refused = seen[position].outcome else { continue }
            var ceiling = UInt64.max
            for later in asked.reversed() {
                guard seen[later].invoked > seen[position].responded else { break }
                if let range = ranges[later] { ceiling = min(ceiling, range.before) }
            }
            refusals.append((position, floors[position]...max(floors[position], ceiling)))
        }
    }

    /// The answers that name this revision; each is returned once.
    mutating func removeAnswers(at revision: UInt64) -> [Int] { answers.removeValue(forKey: revision) ?? [] }

    /// Unexplained refusals that may have been decided at this revision.
    func openRefusals(at revision: UInt64) -> [Int] {
        refusals.filter { $0.revisions.contains(revision) }.map(\.position)
    }

    mutating func explain(_ refusal: Int) { refusals.removeAll { $0.position == refusal } }

    /// Reports the answers and refusals that no state explains.
    mutating func close() {
        for (revision, positions) in answers.sorted(by: { $0.key < $1.key }) {
            for position in positions {
                findings.append(
                    "\(seen[position].summary) got its response at revision \(revision), which the entity never had between two commands"
                )
            }
        }
        for (position, revisions) in refusals {
            guard case .refused(let json) = seen[position].outcome else { continue }
            findings.append(
                "\(seen[position].summary) was refused \(text(json)), which the entity does not say from revision \(revisions.lowerBound) on"
            )
        }
    }
}
