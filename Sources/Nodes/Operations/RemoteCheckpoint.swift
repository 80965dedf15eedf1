import HoldfastEngine
package import HoldfastEntities
package import HoldfastJournal
package import HoldfastNode
package import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards

/// Reads a node's newest checkpoint of a group in parts, for a backup or an archive; see `ShardCheckpoint.emptyPart`.
package struct RemoteCheckpoint {
    private let cluster: any ClusterAccess
    private let group: GroupID
    private let node: NodeID
    private let partBytes: Int
    private var decoder = CheckpointDecoder()
    private var page: CheckpointPart?
    /// The rest of that page.
    private var unread: ArraySlice<UInt8> = []
    /// About the encoded size of what `next` has last returned.
    package private(set) var bytesOfLastPart = 0

    package static var usualPartBytes: Int {
        SmallSteps.areOn ? SmallSteps.checkpointPartBytes : ShardCheckpoint.partBytes
    }

    package init(of group: GroupID, on node: NodeID, in cluster: any ClusterAccess, partBytes: Int) {
        self.cluster = cluster
        self.group = group
        self.node = node
        self.partBytes = partBytes
    }

    /// - Throws: also `.quarantined` if the checkpoint has a placeholder, which no backup or archive may contain.
    package mutating func next() async throws(Failure) -> (part: WholeCheckpoint, isLast: Bool) {
        let (part, isLast) = try await nextPart()
        guard let row = part.state.entities.first(where: { $0.stored().isPlaceholder }) else { return (part, isLast) }
        throw Failure(
            .quarantined,
            "its checkpoint has a placeholder instead of the state of “\(String(decoding: row.entity, as: UTF8.self))” "
                + "(run the kind on that node, or erase the entity if no replica has its state)")
    }

    private mutating func nextPart() async throws(Failure) -> (part: WholeCheckpoint, isLast: Bool) {
        while true {
            if unread.isEmpty, page?.isLast != true {
                let next = try await nextPage()
                page = next
                unread = next.bytes[...]
            }
            guard let page else { continue }
            guard !page.isLast || unread.count > partBytes else { return (try finish(page), true) }
            decoder.add(Array(unread.prefix(partBytes)))
            unread = unread.dropFirst(partBytes)
            bytesOfLastPart = decoder.bytesReady
            guard decoder.bytesReady >= partBytes else { continue }
            return (WholeCheckpoint(point: page.point, state: decoder.takePart()), false)
        }
    }

    private mutating func finish(_ page: CheckpointPart) throws(Failure) -> WholeCheckpoint {
        bytesOfLastPart = decoder.bytesReady + unread.count
        do throws(MalformedBytes) {
            return WholeCheckpoint(point: page.point, state: try decoder.finish(with: Array(unread)))
        } catch {
            throw Failure(.unreadableReply, "its checkpoint cannot be read: \(error)")
        }
    }

    /// A node needs long to read millions of keys, so this waits up to ten minutes for one that answers other questions.
    private func nextPage() async throws(Failure) -> CheckpointPart {
        let end = ContinuousClock.now + .seconds(600)
        while true {
            let asked = ContinuousClock.now
            do throws(Failure) {
                return try await cluster.checkpointPage(of: group, on: node, after: page, timeout: .seconds(10))
            } catch {
                guard [.timedOut, .unavailable].contains(error.code), .now - asked > .seconds(9), .now < end,
                    (try? await cluster.replicaStatus(of: group, on: node, timeout: .seconds(2))) != nil
                else { throw error }
            }
        }
    }
}
