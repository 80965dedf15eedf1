import Foundation
package import HoldfastOperations
import HoldfastPrimitives
import HoldfastProcesses

/// Where an archive is kept: a folder, or a prefix in an S3 bucket.
///
/// Names are paths such as `pieces/17.db`, no part of which is empty or begins with a dot. An object appears whole and
/// durable, or not at all. Objects are passed in memory, as a container may have no folder to write to.
package protocol ObjectStore: Sendable {
    /// For messages: the folder, or `s3://BUCKET/PREFIX`.
    var address: String { get }

    /// Stores a new object. It succeeds if the object exists with the same bytes, so it can be repeated.
    /// - Throws: `object-exists` if the object has other bytes, which it keeps. After other errors it may be stored.
    func put(_ name: String, bytes: [UInt8]) async throws(OperationFailure)

    /// Nil if there is no such object.
    func get(_ name: String) async throws(OperationFailure) -> [UInt8]?

    /// The first `limit` objects whose names begin with `prefix` and follow `after`, in the order of the names' bytes.
    func list(_ prefix: String, after: String?, limit: Int) async throws(OperationFailure) -> [StoredObject]

    /// Succeeds also if there is no such object.
    func delete(_ name: String) async throws(OperationFailure)
}

/// An object in a list.
package struct StoredObject: Hashable, Sendable {
    package var name: String
    package var bytes: Int64
    /// Changes when the object is overwritten: its ETag, or the time of its file.
    package var tag: String

    package init(name: String, bytes: Int64, tag: String) {
        self.name = name
        self.bytes = bytes
        self.tag = tag
    }
}

extension ObjectStore {
    /// All objects whose names begin with `prefix` and follow `after`.
    package func list(_ prefix: String, after: String? = nil) async throws(OperationFailure) -> [StoredObject] {
        try await list(prefix, after: after, limit: .max)
    }

    /// Names come from manifests too, and an altered one must not reach outside the archive.
    package func check(name: String) throws(OperationFailure) {
        let parts = name.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
        guard parts.allSatisfy({ !$0.isEmpty && $0.first != UInt8(ascii: ".") && !$0.contains(0) }) else {
            throw .corrupt("“\(name)” cannot be the name of an object in \(address). Nothing was changed.")
        }
    }
}

extension OperationFailure {
    package static func objectExists(_ name: String, in address: String) -> OperationFailure {
        OperationFailure(
            .refused, "object-exists",
            "\(address) has \(name) already, with other content: another program writes there. Nothing was "
                + "overwritten.")
    }

    package static func storeUnavailable(_ message: String) -> OperationFailure {
        OperationFailure(.unavailable, "store-unavailable", message)
    }

    package static func cannotRead(_ path: String, _ code: Int32 = errno) -> OperationFailure {
        OperationFailure(.journal, "failed", "\(path) cannot be read: \(errorText(code)).")
    }
}
