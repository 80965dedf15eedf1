// The types that an application can name with this import alone.
import Holdfast

func compileExportedNames() {
    let _: [Any.Type] = [
        ClusterMap.self, ClusterStatus.self, DirectoryCommand.self, EngineHealth.self, EngineSettings.self,
        EntityCommand.self, EntityQuery.self, FencePoint.self, GroupID.self, KindRecord.self, KindRuntime.self,
        LogIndex.self, MemberStatus.self, NodeAddress.self, NodeID.self, PlanSettings.self, RaftSettings.self,
        RandomGenerator.self, ReplicaDigest.self, ReplicaStatus.self, RunningKinds.self, ShardSettings.self,
        SnapshotPoint.self, TransportSecurity.self, TransportStatistics.self, WatchedEntity.self,
    ]
}

func compilePrefixedNames() {
    let _: [Any.Type] = [
        HoldfastEntry.self, HoldfastHistogram.self, HoldfastJSONForm.self, HoldfastMember.self, HoldfastRequest.self,
        HoldfastRequestID.self, HoldfastResponse.self, HoldfastSpan.self, HoldfastTerm.self, HoldfastUniqueID.self,
    ]
}
