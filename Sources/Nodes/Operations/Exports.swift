// Applications get `FileLoad` and `OperationFailure` from the product `HoldfastOperations`.
@_exported public import HoldfastLoads
@_exported public import HoldfastOperationSupport
