import Foundation
package import HoldfastOperations
import HoldfastProcesses

/// Where an archive is kept: a folder, or a prefix in an S3 bucket.
///
/// Names are paths such as `pieces/17.db`, no part of which is empty or begins with a dot. An object appears whole and
/// durable, or not at all. Objects can be large, so they are passed as files.
package protocol ObjectStore: Sendable {
    /// For messages: the folder, or `s3://BUCKET/PREFIX`.
    var address: String { get }

    /// Stores a file as a new object. It succeeds if the object exists with the same bytes, so it can be repeated.
    /// - Throws: `object-exists` if the object has other bytes, which it keeps. After other errors it may be stored.
    func put(_ name: String, from file: String) async throws(OperationFailure)

    /// Writes an object to a file, which is replaced.
    /// - Returns: false if there is no such object.
    func get(_ name: String, to file: String) async throws(OperationFailure) -> Bool

    /// The first `limit` objects whose names begin with `prefix` and follow `after`, in the order of the names' bytes.
    func list(_ prefix: String, after: String?, limit: Int) async throws(OperationFailure) -> [StoredObject]

    /// Succeeds also if there is no such object.
    func delete(_ name: String) async throws(OperationFailure)
}

/// An object in a list.
package struct StoredObject: Hashable, Sendable {
    package var name: String
    package var bytes: Int64

    package init(name: String, bytes: Int64) { (self.name, self.bytes) = (name, bytes) }
}

extension ObjectStore {
    /// All objects whose names begin with `prefix` and follow `after`.
    package func list(_ prefix: String, after: String? = nil) async throws(OperationFailure) -> [StoredObject] {
        try await list(prefix, after: after, limit: .max)
    }

    /// Stores a small object.
    package func put(_ name: String, bytes: [UInt8]) async throws(OperationFailure) {
        let file = ScratchFile()
        defer { file.remove() }
        try await blocking { () throws(OperationFailure) in try DurableFile.write(bytes, to: file.path) }
        try await put(name, from: file.path)
    }

    /// Reads a small object; nil if there is none.
    package func get(_ name: String) async throws(OperationFailure) -> [UInt8]? {
        let file = ScratchFile()
        defer { file.remove() }
        guard try await get(name, to: file.path) else { return nil }
        guard let data = FileManager.default.contents(atPath: file.path) else { throw .cannotRead(file.path) }
        return Array(data)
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

/// A name for a temporary file that nobody can guess.
package struct ScratchFile: Sendable {
    package let path = FileManager.default.temporaryDirectory.path + "/holdfast-object-" + UUID().uuidString

    package init() {}

    package func remove() { unlink(path) }
}

/// Does file work outside the threads of Swift's tasks, which a node needs for commands while a disk is slow.
package func blocking<Value: Sendable>(_ work: @escaping @Sendable () throws(OperationFailure) -> Value)
    async throws(OperationFailure) -> Value
{
    let result: Result<Value, OperationFailure> = await withCheckedContinuation { continuation in
        DispatchQueue.global().async { continuation.resume(returning: Result(catching: work)) }
    }
    return try result.get()
}
