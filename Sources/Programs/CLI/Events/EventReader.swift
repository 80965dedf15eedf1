import HoldfastEntities
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol

/// Reads one entity's events in pages, and says on standard error which revisions are trimmed.
struct EventReader {
    let kind: String
    let entity: [UInt8]
    /// The revision of the last event that was read.
    private(set) var after: UInt64
    /// The last of the trimmed revisions just before the latest page; nil if that page follows without a gap.
    private(set) var skippedThrough: UInt64?
    private var from = LogIndex.zero
    /// Whether the latest page was the last one, so that a further read only polls for new events.
    private var isAtEnd = false
    private let output: OutputOptions

    init(kind: String, id: String, after: UInt64, output: OutputOptions) {
        self.output = output
        self.kind = kind
        entity = Array(id.utf8)
        self.after = after
    }

    /// If the reader is at the beginning, and the ID was erased and used again, moves it past the erasure.
    /// - Throws: `.erased` if the ID has not been used since.
    mutating func skipErasure(in cluster: some ClusterAccess, timeout: Duration) async throws {
        guard after == 0 else { return }
        do throws(Failure) { _ = try await cluster.storedEvents(history(after: 0, limit: 1), timeout: timeout) } catch {
            guard let erased = error.resumeAfter, try await hasEvents(after: erased, in: cluster, timeout: timeout)
            else { throw error }
            StandardError.note("the \(kind) was erased at revision \(erased), and used again.", asJSON: output.json)
            after = erased
        }
    }

    /// Trimmed events count too.
    private func hasEvents(after revision: UInt64, in cluster: some ClusterAccess, timeout: Duration)
        async throws(Failure) -> Bool
    {
        do throws(Failure) {
            return try await !cluster.events(history(after: revision, limit: 1), timeout: timeout).events.isEmpty
        } catch {
            guard error.code == .historyTrimmed else { throw error }
            return true
        }
    }

    /// The next events; empty if there are none yet. `isLast` means that there were no more.
    mutating func next(
        of cluster: some ClusterAccess, limit: Int = Int(EntityHistory.limitMax), timeout: Duration
    ) async throws -> (events: [EntityEvent], isLast: Bool) {
        skippedThrough = nil
        while true {
            do throws(Failure) {
                let page = try await cluster.events(
                    history(after: after, limit: limit), checksEnd: !isAtEnd, timeout: timeout)
                if let last = page.events.last { after = last.revision }
                if page.isLast { from = page.through.next }
                isAtEnd = page.isLast
                return (page.events, page.isLast)
            } catch {
                guard error.code == .historyTrimmed, let gone = error.resumeAfter else { throw error }
                StandardError.note("revisions \(after + 1) to \(gone) are trimmed.", asJSON: output.json)
                skippedThrough = gone
                after = gone
            }
        }
    }

    private func history(after revision: UInt64, limit: Int) -> EntityHistory {
        EntityHistory(
            kind: kind, entity: entity, after: revision, from: from, limit: UInt32(clamping: limit),
            consistency: .linearizable)
    }
}
