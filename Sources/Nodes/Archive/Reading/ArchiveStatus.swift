package import HoldfastOperations
import HoldfastPrimitives

/// What an archive covers, according to the names of its objects.
package struct ArchiveStatus: Encodable, Sendable {
    /// Moments that can be restored, in ISO 8601.
    package struct Moments: Encodable, Sendable {
        /// Nil from the cluster's beginning.
        package var from: String?
        package var through: String
    }

    package var cluster: String
    /// Of all histories together; both nil before the first copy is complete.
    package var from, through: String?
    /// Oldest first. A history with a missing object may have several, or none.
    package var histories: [Moments]
    package var objects: Int
    package var bytes: Int64
    package var erasures: Int
    /// Erasures whose entities may still be in stored objects. No restore or fetch has them.
    package var pendingErasures: UInt64
    /// Objects that are missing or damaged. Only `verify` finds all damage that leaves an object's size unchanged.
    package var problems: [String]
}

extension Archive {
    package func status() async throws -> ArchiveStatus {
        var status = try await status(of: try await Contents(of: self))
        // A listing can miss both an object and its replacement.
        for _ in 1..<Self.listingsMax where !status.problems.isEmpty {
            status = try await self.status(of: try await Contents(of: self))
        }
        return status
    }

    private func status(of contents: Contents) async throws -> ArchiveStatus {
        let altered = try await alteredPieces(in: contents)
        let coverage = Coverage(contents.without(Set(altered.keys)))
        var problems = (identityDamage.map { [$0] } ?? []) + altered.values.sorted()
        var (erasures, moments) = (ArchivedErasures(), coverage.moments)
        do { erasures = try await self.erasures(for: contents) } catch  where error.isDamage {
            problems.append(problem(in: error))
            do { erasures = try await self.erasures(in: coverage) } catch  where error.isDamage { moments = [] }
        }
        let listed = Coverage(contents)
        problems += listed.histories.flatMap(listed.problems)
        let applied = try await ErasureSearch(in: self).applied(to: contents)
        let histories = moments.map {
            ArchiveStatus.Moments(from: $0.lowerBound == .zero ? nil : $0.lowerBound.text, through: $0.upperBound.text)
        }
        let all = try await store.list("")
        return ArchiveStatus(
            cluster: cluster.description, from: histories.first?.from, through: histories.last?.through,
            histories: histories, objects: all.count, bytes: all.reduce(0) { $0 &+ $1.bytes },
            erasures: erasures.distinctCount,
            pendingErasures: min(erasures.count - min(erasures.count, applied), UInt64(max(erasures.distinctCount, 1))),
            problems: problems)
    }

    /// Reads every object that a restore or fetch can need, and follows every log from its first entry to its last.
    /// - Returns: the status, with all problems.
    package func verify(progress: OperationProgress = { _, _ in }) async throws -> ArchiveStatus {
        var status = try await status()
        let contents = try await Contents(of: self)
        var done: Int64 = 0
        for history in contents.histories {
            for snapshot in history.snapshots {
                var reader = HistoryReader(self, contents, history, from: snapshot)
                func note(_ error: any Error) {
                    if !status.problems.contains(problem(in: error)) { status.problems.append(problem(in: error)) }
                }
                // The log is read once, after the oldest snapshot.
                while reader.isInSnapshot || snapshot == history.snapshots.first,
                    try await reader.next(skippingDamage: note) != nil
                {
                    progress(done + reader.bytesRead, status.bytes)
                }
                done += reader.bytesRead
            }
        }
        return status
    }

    /// The message of `damaged` without its beginning and full stop.
    func problem(in error: any Error) -> String {
        String(OperationFailure.describing(error).message.dropFirst(damaged("").message.count - 1).dropLast())
    }
}
