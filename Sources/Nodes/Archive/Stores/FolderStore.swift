import Foundation
package import HoldfastOperations
import HoldfastPrimitives
import HoldfastProcesses

/// Objects as files below a folder. Each is written as a draft, flushed, and then linked to its name.
///
/// Nothing here creates the folder itself: if it vanishes, as with a disk that is unmounted, the store is away, not empty.
package struct FolderStore: ObjectStore {
    package let address: String
    /// As in `BlockingCall.run`.
    var silence = Duration.seconds(30)

    package init(_ path: String) { address = path }

    /// A draft that has not grown for this long was left by a process that was killed.
    static let draftLifetime: TimeInterval = 600

    /// What is read or written at once.
    private static let stepBytes = 1 << 20

    private var drafts: String { address + "/.drafts" }

    private func blocking<Value: Sendable>(_ work: @escaping @Sendable (BlockingCall) throws(OperationFailure) -> Value)
        async throws(OperationFailure) -> Value
    {
        try await BlockingCall.run(on: "the directory \(address)", silence: silence, work)
    }

    /// - Parameter creating: whether a missing folder is created.
    func open(creating: Bool) async throws(OperationFailure) {
        try await blocking { _ throws(OperationFailure) in
            guard !FileManager.default.fileExists(atPath: address) else { return }
            guard creating else { throw .noSuchThing("there is no directory \(address). Check the archive's path.") }
            try DurableFile.makeFolder(address, otherwise: "Name another directory for the archive.")
            try DurableFile.flushFolder(DurableFile.parent(of: address))
        }
    }

    package func put(_ name: String, bytes: [UInt8]) async throws(OperationFailure) {
        try check(name: name)
        try await blocking { call throws(OperationFailure) in try write(name, bytes, call) }
    }

    package func get(_ name: String) async throws(OperationFailure) -> [UInt8]? {
        try check(name: name)
        return try await blocking { call throws(OperationFailure) -> [UInt8]? in
            let path = address + "/" + name
            let file = Foundation.open(path, O_RDONLY | O_CLOEXEC)
            guard file >= 0 else {
                guard errno == ENOENT || errno == ENOTDIR else { throw .cannotRead(path) }
                try checkPresence()
                return nil
            }
            defer { close(file) }
            let size = Int(Paths.status(of: path)?.st_size ?? 0)
            var bytes = [UInt8]()
            var buffer = [UInt8](repeating: 0, count: min(size + 1, Self.stepBytes))
            bytes.reserveCapacity(size)
            while case let count = read(file, &buffer, buffer.count), count != 0 {
                if count > 0 { bytes += buffer[..<count] } else if errno != EINTR { throw .cannotRead(path) }
                call.noteProgress()
            }
            return bytes
        }
    }

    package func list(_ prefix: String, after: String?, limit: Int) async throws(OperationFailure) -> [StoredObject] {
        try await blocking { call throws(OperationFailure) in
            var objects: [StoredObject] = []
            try collect(in: "", prefix, after: after ?? "", limit: limit, into: &objects, call)
            try checkPresence()
            return objects
        }
    }

    package func delete(_ name: String) async throws(OperationFailure) {
        try check(name: name)
        try await blocking { _ throws(OperationFailure) in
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

    private func write(_ name: String, _ bytes: [UInt8], _ call: BlockingCall) throws(OperationFailure) {
        try checkPresence()
        removeOldDrafts()
        let path = address + "/" + name
        let draft = drafts + "/" + UUID().uuidString
        let group = sharingGroup
        func share(_ path: String, _ mode: mode_t) { if let group, chown(path, .max, group) == 0 { chmod(path, mode) } }
        func makeFolder(_ path: String) throws(OperationFailure) {
            if mkdir(path, 0o777) == 0 { share(path, 0o770) } else if errno != EEXIST { throw notWritten(name) }
        }
        try makeFolder(drafts)
        let target = Foundation.open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard target >= 0 else { throw notWritten(name) }
        defer {
            close(target)
            unlink(draft)
        }
        share(draft, 0o660)
        for start in stride(from: 0, to: bytes.count, by: Self.stepBytes) {
            guard writeAll(Array(bytes[start...].prefix(Self.stepBytes)), to: target) else { throw notWritten(name) }
            call.noteProgress()
        }
        guard fsync(target) == 0 else { throw notWritten(name) }
        call.noteProgress()
        for folder in folders(of: name) { try makeFolder(folder) }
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

    /// Objects are for their owner alone, unless the store's folder has the mode 2770: then they are for its group.
    private var sharingGroup: gid_t? {
        let shared = S_ISGID | S_IWGRP
        return Paths.status(of: address).flatMap { $0.st_mode & shared == shared ? $0.st_gid : nil }
    }

    /// Visits only the folders that can have such names.
    private func collect(
        in folder: String, _ prefix: String, after: String, limit: Int, into objects: inout [StoredObject],
        _ call: BlockingCall
    ) throws(OperationFailure) {
        for entry in try entries(in: folder, prefix, call) where objects.count < limit {
            let follows = after.utf8.lexicographicallyPrecedes(entry.name.utf8)
            if !entry.name.hasSuffix("/") {
                if follows, entry.name.utf8.starts(with: prefix.utf8) { objects.append(entry) }
            } else if follows || after.utf8.starts(with: entry.name.utf8) {
                try collect(in: entry.name, prefix, after: after, limit: limit, into: &objects, call)
            }
        }
    }

    /// Sorted. A folder's name ends with a slash.
    private func entries(in folder: String, _ prefix: String, _ call: BlockingCall) throws(OperationFailure)
        -> [StoredObject]
    {
        let path = address + "/" + folder
        let names: [String]
        do { names = try FileManager.default.contentsOfDirectory(atPath: path) } catch {
            guard access(path, F_OK) != 0, errno == ENOENT || errno == ENOTDIR else {
                throw .storeUnavailable("\(path) cannot be listed: \(DurableFile.reason(error)).")
            }
            return []
        }
        var entries: [StoredObject] = []
        for last in names where !last.hasPrefix(".") && last != "lost+found" {
            let name = folder + last
            guard name.utf8.starts(with: prefix.utf8) || prefix.utf8.starts(with: (name + "/").utf8) else { continue }
            var status = stat()
            guard stat(path + last, &status) == 0 else {
                guard errno == ENOENT else { throw .cannotRead(path + last) }
                continue
            }
            #if canImport(Darwin)
                let written = status.st_mtimespec
            #else
                let written = status.st_mtim
            #endif
            entries.append(
                StoredObject(
                    name: status.st_mode & S_IFMT == S_IFDIR ? name + "/" : name, bytes: Int64(status.st_size),
                    tag: "\(written.tv_sec).\(written.tv_nsec)"))
            call.noteProgress()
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
            "the directory \(address) cannot be opened: \(errorText()). Check its path, and that its disk is mounted.")
    }

    private func notWritten(_ name: String, _ code: Int32 = errno) -> OperationFailure {
        let failure = DurableFile.name(code)
        return OperationFailure(
            .journal, failure,
            "\(name) cannot be written in \(address): \(errorText(code)). The directory keeps what it had. "
                + (failure == "full"
                    ? "Free space there." : "Check its permissions and its disk."))
    }
}
