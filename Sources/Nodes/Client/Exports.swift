// Importing the client also gives the model of entities, JSON, and the types in the client's signatures.
//
// A type that is listed here hides types of the same name in an application's other imports.
@_exported public import HoldfastEntities

@_exported public import enum HoldfastDirectory.MemberStatus
// For types with their own JSON code.
@_exported public import protocol HoldfastJSON.DirectJSON
@_exported public import struct HoldfastJSON.JSONError
// For `upcasts` and `upgrade`.
@_exported public import struct HoldfastJSON.JSONObject
@_exported public import struct HoldfastJSON.JSONReader
@_exported public import enum HoldfastJSON.JSONValue
@_exported public import struct HoldfastJSON.JSONWriter
@_exported public import struct HoldfastPrimitives.LogIndex
@_exported public import struct HoldfastPrimitives.NodeID
@_exported public import struct HoldfastPrimitives.RandomGenerator
@_exported public import struct HoldfastProtocol.ClusterStatus
