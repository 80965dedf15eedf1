// A node has the client's interface, so importers need that module, too.
@_exported public import HoldfastClient

// The types in the node's signatures.
@_exported public import struct HoldfastDirectory.PlanSettings
@_exported public import struct HoldfastEngine.EngineSettings
@_exported public import struct HoldfastRaft.RaftSettings
@_exported public import struct HoldfastShards.ShardSettings
