public import Foundation

extension EntityFlaw: LocalizedError {
    /// The same as `description`.
    public var errorDescription: String? { description }
}

extension NothingPending: LocalizedError {
    /// The same as `description`.
    public var errorDescription: String? { description }
}

extension RefusedFollowUp: LocalizedError {
    /// The same as `description`.
    public var errorDescription: String? { description }
}

extension BrokenRule: LocalizedError {
    /// The same as `description`.
    public var errorDescription: String? { description }
}

extension CrashTestFailure: LocalizedError {
    /// The same as `description`.
    public var errorDescription: String? { description }
}
