public import HoldfastDirectory
public import HoldfastJSON
public import HoldfastPrimitives
public import HoldfastProtocol

// Other libraries use the plain names of these types: Hummingbird has `Request`, and Swift itself has `Span`.

/// An encoded request, for ``ClusterAccess/perform(_:timeout:)``.
public typealias HoldfastRequest = Request
/// The encoded response to a ``HoldfastRequest``.
public typealias HoldfastResponse = Response
/// The id under which a command is retried.
public typealias HoldfastRequestID = RequestID
/// A node in a ``ClusterMap``.
public typealias HoldfastMember = Member
/// The random id of a cluster or a journal.
public typealias HoldfastUniqueID = UniqueID
/// A Raft term.
public typealias HoldfastTerm = Term
/// An entry of a shard's log.
public typealias HoldfastEntry = Entry
/// A duration in a node's engine settings.
public typealias HoldfastSpan = Span
/// A distribution in a node's measurements.
public typealias HoldfastHistogram = Histogram
/// How dates and similar values are encoded in a message.
public typealias HoldfastJSONForm = JSON.Form
