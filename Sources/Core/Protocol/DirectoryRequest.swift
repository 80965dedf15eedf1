package import HoldfastDirectory
package import HoldfastJSON
package import HoldfastPrimitives

/// What `ClusterRequest.directory` carries. Its JSON is an object with one member, whose name is the message's tag.
package enum DirectoryRequest: Sendable {
    /// Decided by the coordinator, and answered with the `ClusterMap`.
    case change(DirectoryChange)
    /// Answered by the node that gets it, as there may be no coordinator.
    case recovery(RecoveryRequest)
    case operatorLog(OperatorLogRequest)
    case archive(ArchiveRequest)

    package init(json: [UInt8]) throws(JSONError) { self = try JSON.decode(Self.self, from: json) }

    /// Numbers, texts and lists of them always encode.
    package var request: Request { .cluster(.directory((try? JSON.encode(self)) ?? [])) }
}

extension DirectoryRequest: Codable {
    /// The names of the requests' cases. All others are those of `DirectoryCommand`.
    private enum Tag: CodingKey {
        case survey, freeze, takeOver
        case recordAct, listActs
        case claimArchive, releaseArchive, beginArchive, stopArchive, archivePositions, requestRound
    }

    package init(from decoder: any Decoder) throws {
        switch try decoder.container(keyedBy: Tag.self).allKeys.first {
        case nil: self = .change(try DirectoryChange(from: decoder))
        case .survey, .freeze, .takeOver: self = .recovery(try RecoveryRequest(from: decoder))
        case .recordAct, .listActs: self = .operatorLog(try OperatorLogRequest(from: decoder))
        case .claimArchive, .releaseArchive, .beginArchive, .stopArchive, .archivePositions, .requestRound:
            self = .archive(try ArchiveRequest(from: decoder))
        }
    }

    package func encode(to encoder: any Encoder) throws {
        switch self {
        case .change(let change): try change.encode(to: encoder)
        case .recovery(let step): try step.encode(to: encoder)
        case .operatorLog(let request): try request.encode(to: encoder)
        case .archive(let request): try request.encode(to: encoder)
        }
    }
}

/// A step of a `RecoveryPlan`. The node that gets it answers with its `Survey`, without a coordinator. Repeating a step
/// changes nothing.
package enum RecoveryRequest: Hashable, Codable, Sendable {
    case survey
    case freeze(lineage: [NodeID], epoch: UInt64, groups: [GroupID])
    /// For the node that takes over the directory.
    case takeOver(record: RecoveryRecord, source: String)

    package var request: Request { DirectoryRequest.recovery(self).request }
}
