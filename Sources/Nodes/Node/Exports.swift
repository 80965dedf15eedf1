// A node has the client's interface, so importers need that module, too.
@_exported public import HoldfastClient
