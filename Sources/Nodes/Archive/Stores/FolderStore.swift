import Foundation
package import HoldfastOperations
import HoldfastProcesses

/// Objects as files below a folder. Each is written as a draft, flushed, and then linked to its name.
///
/// Nothing here creates the folder itself: if it vanishes, as with a disk that is unmounted, the store is away, not empty.
package struct FolderStore: ObjectStore {
    package let address: String

    package init(_ path: String) { address = path }

    /// A draft that has not grown for this long was left by a process that was killed.
    static let draftLifetime: TimeInterval = 600

    private var drafts: String { address + "/.drafts" }

    package func put(_ name: String, from file: String) async throws(OperationFailure) {
        try check(name: name)
        try await blocking { () throws(OperationFailure) in try write(name, from: file) }
    }

    package func get(_ name: String, to file: String) async throws(OperationFailure) -> Bool {
        try check(name: name)
        return try await blocking { () throws(OperationFailure) in
            let path = address + "/" + name
            let source = open(path, O_RDONLY | O_CLOEXEC)
            guard source >= 0 else {
                guard errno == ENOENT || errno == ENOTDIR else { throw .cannotRead(path) }
                try checkPresence()
                return false
            }
            defer { close(source) }
            let target = open(file, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o600)
            guard target >= 0 else { throw DurableFile.failed(file) }
            defer { close(target) }
            try readInParts(source, path) { part throws(OperationFailure) in try DurableFile.fill(target, part, file) }
            return true
        }
    }

    package func list(_ prefix: String, after: String?, limit: Int) async throws(OperationFailure) -> [StoredObject] {
        try await blocking { () throws(OperationFailure) in
            var objects: [StoredObject] = []
            try collect(in: "", prefix, after: after ?? "", limit: limit, into: &objects)
            try checkPresence()
            return objects
        }
    }

    package func delete(_ name: String) async throws(OperationFailure) {
        try check(name: name)
        try await blocking { () throws(OperationFailure) in
            let path = address + "/" + name
            guard unlink(path) == 0 else {
                guard errno == ENOENT || errno == ENOTDIR else { throw notWritten(name) }
                return try checkPresence()
            }
            try DurableFile.flushFolder(DurableFile.parent(of: path))
            // Fails at the first folder that is not empty.
            for folder in folders(of: name).reversed() where rmdir(folder) != 0 { break }
        }
    }

    private func write(_ name: String, from file: String) throws(OperationFailure) {
        try checkPresence()
        removeOldDrafts()
        let (path, draft) = (address + "/" + name, drafts + "/" + UUID().uuidString)
        let source = open(file, O_RDONLY | O_CLOEXEC)
        guard source >= 0 else { throw .cannotRead(file) }
        defer { close(source) }
        guard mkdir(drafts, 0o777) == 0 || errno == EEXIST else { throw notWritten(name) }
        let target = open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard target >= 0 else { throw notWritten(name) }
        defer {
            close(target)
            unlink(draft)
        }
        try readInParts(source, file) { part throws(OperationFailure) in
            guard writeAll(part, to: target) else { throw notWritten(name) }
        }
        guard fsync(target) == 0 else { throw notWritten(name) }
        for folder in folders(of: name) {
            guard mkdir(folder, 0o777) == 0 || errno == EEXIST else { throw notWritten(name) }
        }
        if link(draft, path) != 0 {
            if access(path, F_OK) == 0 {
                guard FileManager.default.contentsEqual(atPath: draft, andPath: path) else {
                    throw .objectExists(name, in: address)
                }
            } else {
                // The file system has no hard links.
                guard rename(draft, path) == 0 else { throw notWritten(name) }
            }
        }
        // All of them, as the process that created one may have been killed before it flushed.
        for folder in folders(of: name).reversed() + [address] { try DurableFile.flushFolder(folder) }
    }

    /// Visits only the folders that can have such names.
    private func collect(
        in folder: String, _ prefix: String, after: String, limit: Int, into objects: inout [StoredObject]
    ) throws(OperationFailure) {
        for (name, bytes) in try entries(in: folder, prefix) where objects.count < limit {
            let follows = after.utf8.lexicographicallyPrecedes(name.utf8)
            if let bytes {
                if follows, name.utf8.starts(with: prefix.utf8) {
                    objects.append(StoredObject(name: name, bytes: bytes))
                }
            } else if follows || after.utf8.starts(with: name.utf8) {
                try collect(in: name, prefix, after: after, limit: limit, into: &objects)
            }
        }
    }

    /// Sorted. A folder's name ends with a slash, and it has no size.
    private func entries(in folder: String, _ prefix: String) throws(OperationFailure)
        -> [(name: String, bytes: Int64?)]
    {
        let path = address + "/" + folder
        let names: [String]
        do { names = try FileManager.default.contentsOfDirectory(atPath: path) } catch {
            guard access(path, F_OK) != 0, errno == ENOENT || errno == ENOTDIR else {
                throw .storeUnavailable("\(path) cannot be listed: \(DurableFile.reason(error)).")
            }
            return []
        }
        var entries: [(name: String, bytes: Int64?)] = []
        for last in names where !last.hasPrefix(".") && last != "lost+found" {
            let name = folder + last
            guard name.utf8.starts(with: prefix.utf8) || prefix.utf8.starts(with: (name + "/").utf8) else { continue }
            var status = stat()
            guard stat(path + last, &status) == 0 else {
                guard errno == ENOENT else { throw .cannotRead(path + last) }
                continue
            }
            entries.append(status.st_mode & S_IFMT == S_IFDIR ? (name + "/", nil) : (name, Int64(status.st_size)))
        }
        return entries.sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
    }

    /// The paths of the folders between the store's and an object, from the top.
    private func folders(of name: String) -> [String] {
        name.indices.filter { name[$0] == "/" }.map { address + "/" + name[..<$0] }
    }

    /// They take space, and may hold what has been erased since.
    private func removeOldDrafts() {
        for name in (try? FileManager.default.contentsOfDirectory(atPath: drafts)) ?? [] {
            let path = drafts + "/" + name
            let changed = (try? FileManager.default.attributesOfItem(atPath: path))?[.modificationDate] as? Date
            if let changed, -changed.timeIntervalSinceNow > Self.draftLifetime { unlink(path) }
        }
    }

    private func checkPresence() throws(OperationFailure) {
        guard access(address + "/.", F_OK) != 0 else { return }
        throw .storeUnavailable(
            "the folder \(address) cannot be opened: \(errorText()). Check its path, and that its disk is mounted.")
    }

    private func notWritten(_ name: String, _ code: Int32 = errno) -> OperationFailure {
        let failure = DurableFile.name(code)
        return OperationFailure(
            .journal, failure,
            "\(name) cannot be written in the folder \(address): \(errorText(code)). The folder keeps what it had. "
                + (failure == "full" ? "Free space there." : "Check its permissions and its disk."))
    }
}

/// Reads an open file to its end, a megabyte at a time.
package func readInParts(_ file: Int32, _ path: String, _ use: ([UInt8]) throws(OperationFailure) -> Void)
    throws(OperationFailure)
{
    var buffer = [UInt8](repeating: 0, count: 1 << 20)
    while true {
        let count = read(file, &buffer, buffer.count)
        if count == 0 { return }
        if count > 0 { try use(Array(buffer[..<count])) } else if errno != EINTR { throw .cannotRead(path) }
    }
}
