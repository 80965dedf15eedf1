import HoldfastJSON
import HoldfastOperations
package import HoldfastPrimitives

/// A cluster's archive in a store: all its entries, and snapshots of trimmed shards.
///
/// Objects never change, and one is deleted only after another with all its content is stored, or by pruning. So an
/// archiver may stop at any step, two may write at once, and readers need no lock.
package struct Archive: Sendable {
    let store: any ObjectStore
    package let cluster: UniqueID
    let id: UniqueID
    /// What is wrong with `archive.json`, if anything. The UUIDs are then from other objects, or zero if none has them.
    var identityDamage: String?

    /// `archive.json`, the first object.
    private struct Identity: Codable {
        var format = Self.newestFormat
        var cluster: String
        var archive: String

        static let name = "archive.json"
        static let newestFormat: Int64 = 1
    }

    /// How often a reader lists the objects before it takes one for lost. Another may have replaced it meanwhile.
    static let listingsMax = 4

    package var address: String { store.address }

    /// Whether a folder with these entries holds an archive, or what is left of one.
    package static func isArchive(folderWith entries: [String]) -> Bool {
        let folders = [LogName.folder, EndName.folder, SnapshotName.folder, PartName.folder]
        return entries.contains(Identity.name) || folders.count(where: entries.contains) > 1
    }

    /// - Throws: `not-found` if the store has no archive.
    package static func open(_ store: any ObjectStore) async throws -> Archive {
        guard let archive = try await find(in: store) else {
            throw OperationFailure.noSuchThing(
                "there is no archive in \(store.address). Check the address; `holdfast archive run` makes one.")
        }
        return archive
    }

    static func find(in store: any ObjectStore) async throws -> Archive? {
        guard let bytes = try await store.get(Identity.name) else {
            return try await recognize(in: store, damage: "\(Identity.name) is missing", isCertain: false)
        }
        // The format first: a newer archive may have other fields.
        if let format = try? JSONValue.parse(bytes)["format"]?.integer, format > Identity.newestFormat {
            throw OperationFailure.newerVersion(
                store.address, "format \(format)", supported: Int(Identity.newestFormat))
        }
        guard let found = try? JSON.decode(Identity.self, from: bytes), found.format == Identity.newestFormat,
            let cluster = UniqueID(found.cluster), let id = UniqueID(found.archive)
        else {
            return try await recognize(in: store, damage: "\(Identity.name) is cut short or altered", isCertain: true)
        }
        return Archive(store: store, cluster: cluster, id: id)
    }

    /// Every piece has the archive's UUID, and the beginning of the directory has the cluster's.
    /// - Returns: nil if the store has no object of an archive, unless `isCertain`.
    private static func recognize(in store: any ObjectStore, damage: String, isCertain: Bool) async throws -> Archive? {
        var found = Archive(store: store, cluster: .zero, id: .zero, identityDamage: damage)
        let contents = try await Contents(of: found)
        guard isCertain || !contents.tags.isEmpty else { return nil }
        let starts: [any PieceName] =
            contents.parts.keys.filter { $0.number == 0 }.sorted() + contents.log.keys.filter { $0.firstRound == 1 }
        for name in starts.reversed() + contents.pieces.reversed() {
            guard let bytes = try await store.get(name.text), Checksum.xxh64(bytes) == name.hash,
                let id = Piece.archive(of: bytes), let piece = try? Piece(encoded: bytes, of: id)
            else { continue }
            found = Archive(store: store, cluster: piece.cluster ?? .zero, id: id, identityDamage: damage)
            if found.cluster != .zero || !starts.contains(where: { $0.text == name.text }) { break }
        }
        return found
    }

    /// A cluster's archives share the first half of their UUIDs. A copy job may put them into one folder, which then
    /// reads as one archive with the histories of all.
    /// - Returns: the archive that the store has afterwards, which another archiver may have created.
    static func create(in store: any ObjectStore, for cluster: UniqueID, after former: UniqueID?) async throws
        -> Archive
    {
        let id = UniqueID(high: (former ?? cluster).high, low: UniqueID.random().low)
        try await Archive(store: store, cluster: cluster, id: id).putIdentity()
        return try await open(store)
    }

    private func putIdentity() async throws {
        let bytes = try JSON.encode(Identity(cluster: cluster.description, archive: id.description))
        do { try await store.put(Identity.name, bytes: bytes + [UInt8(ascii: "\n")]) } catch {
            guard error.code == "object-exists" else { throw error }
        }
    }

    func repairIdentity() async throws {
        try await store.delete(Identity.name)
        try await putIdentity()
    }

    func damaged(_ problem: String) -> OperationFailure {
        .corrupt("the archive in \(address) is damaged: \(problem).")
    }

    // MARK: Objects

    /// The objects of a folder, with their sizes. Those with other names are not the archive's.
    func names<Name: ObjectName>(_ type: Name.Type) async throws -> [Name: Int64] {
        var tags: [String: Int] = [:]
        return try await names(type, tags: &tags)
    }

    /// - Parameter tags: as `Contents.tags`.
    func names<Name: ObjectName>(_: Name.Type, tags: inout [String: Int]) async throws -> [Name: Int64] {
        var found: [Name: Int64] = [:]
        for object in try await store.list(Name.folder + "/") {
            guard let name = Name(object.name) else { continue }
            found[name] = object.bytes
            tags[object.name] = [object.tag, String(object.bytes)].hashValue
        }
        return found
    }

    /// Reads a piece or a list of erasures, whose names end with their hash.
    /// - Returns: its size, and what is wrong with it if anything; nil if it is gone.
    func inspect(_ name: String) async throws -> (size: Int64, damage: String?)? {
        guard let bytes = try await store.get(name) else { return nil }
        let isIntact = name.hasSuffix("-\(Checksum.xxh64(bytes))")
        return (Int64(bytes.count), isIntact ? nil : "\(name) is cut short or altered")
    }

    /// Nil if there is no such object.
    func bytes(of name: some ObjectName, hash: UInt64) async throws -> [UInt8]? {
        guard let bytes = try await store.get(name.text) else { return nil }
        guard Checksum.xxh64(bytes) == hash else { throw damaged("\(name.text) is cut short or altered") }
        return bytes
    }

    /// Nil if there is no such object.
    func read(_ name: some PieceName) async throws -> Piece? {
        guard let bytes = try await bytes(of: name, hash: name.hash) else { return nil }
        do { return try Piece(encoded: bytes, of: id) } catch { throw damaged("\(name.text): \(error.reason)") }
    }

    /// Stores a piece under a new name, without the erased entities.
    func put<Name: PieceName>(_ piece: Piece, as draft: Name, without erasures: ArchivedErasures) async throws {
        var (piece, name) = (piece, draft)
        try piece.apply(erasures.filters(for: name.history))
        let bytes = piece.encoded(for: id)
        name.erasures = erasures.count
        name.hash = Checksum.xxh64(bytes)
        try await store.put(name.text, bytes: bytes)
    }

    /// Stores an object whose name says everything.
    func mark(_ name: some ObjectName) async throws { try await store.put(name.text, bytes: [UInt8(ascii: "\n")]) }

    func delete(_ names: some Sequence<some ObjectName>) async throws {
        for name in names { try await store.delete(name.text) }
    }
}

extension Error {
    /// Whether it reports damage, which another attempt does not cure.
    var isDamage: Bool { (self as? OperationFailure)?.code == "corrupt" }
}
