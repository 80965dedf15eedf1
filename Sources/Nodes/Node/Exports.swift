// A node has the client's interface, so importers need that module, too.
@_exported public import HoldfastClient

// The types in the node's signatures.
@_exported public import struct HoldfastDirectory.PlanSettings
@_exported public import struct HoldfastEngine.EngineHealth
@_exported public import struct HoldfastEngine.EngineSettings
@_exported public import struct HoldfastProtocol.FencePoint
@_exported public import struct HoldfastProtocol.ReplicaDigest
@_exported public import struct HoldfastProtocol.ReplicaStatus
@_exported public import struct HoldfastProtocol.WatchedEntity
@_exported public import struct HoldfastRaft.RaftSettings
@_exported public import struct HoldfastRaft.SnapshotPoint
@_exported public import struct HoldfastShards.KindRuntime
@_exported public import struct HoldfastShards.ShardSettings
@_exported public import class HoldfastTransport.TransportSecurity
@_exported public import struct HoldfastTransport.TransportStatistics
