public import Foundation
public import HoldfastDirectory
public import HoldfastEntities
public import HoldfastJSON
public import HoldfastProtocol
public import HoldfastTransport

// Without these, `localizedDescription` says only that the operation could not be completed. They are declared here
// because the core does not import Foundation.

extension Failure: LocalizedError {
    /// The same as `description`.
    public var errorDescription: String? { description }
}

extension CommandError: LocalizedError {
    /// The same as `description`.
    public var errorDescription: String? { description }
}

extension UnknownOutcome: LocalizedError {
    /// The same as `description`.
    public var errorDescription: String? { description }
}

extension AtomicRefusal: LocalizedError {
    /// The same as `description`.
    public var errorDescription: String? { description }
}

extension BulkErasure.Unfinished: LocalizedError {
    /// The same as `description`.
    public var errorDescription: String? { description }
}

extension FeedError: LocalizedError {
    /// The same as `description`.
    public var errorDescription: String? { description }
}

extension JSONError: LocalizedError {
    /// The same as `description`.
    public var errorDescription: String? { description }
}

extension DirectoryRefusal: LocalizedError {
    /// The same as `description`.
    package var errorDescription: String? { description }
}

extension TransportError: LocalizedError {
    /// The same as `description`.
    public var errorDescription: String? { description }
}

extension RequestFailure: LocalizedError {
    /// The same as `failure.description`.
    public var errorDescription: String? { failure.description }
}
