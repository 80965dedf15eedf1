// Importing the client also gives the model of entities.
@_exported public import HoldfastEntities

// For types with their own JSON code.
@_exported public import protocol HoldfastJSON.DirectJSON
@_exported public import struct HoldfastJSON.JSONError
// For `upcasts` and `upgrade`.
@_exported public import struct HoldfastJSON.JSONObject
@_exported public import struct HoldfastJSON.JSONReader
@_exported public import enum HoldfastJSON.JSONValue
@_exported public import struct HoldfastJSON.JSONWriter
