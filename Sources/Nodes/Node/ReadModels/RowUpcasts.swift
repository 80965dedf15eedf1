internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastProtocol

/// The upcasts through which a read model's rows have read their events.
///
/// **All rows are made from one meaning of each event.** So a program writes only rows that are not outdated for it, and
/// `RowSource` stops at an event of a newer version, whose upcasts it cannot know.
struct RowUpcasts: Codable, Equatable, Sendable {
    /// By kind. Release 0.11 has recorded none.
    private var applied: [String: [ValueChange]] = [:]
    /// Those of the program that has stopped because the rows are outdated and cannot be rebuilt.
    private var awaited: [String: [ValueChange]]?

    var needsAcceptance: Bool { awaited != nil }

    /// Whether this code has an upcast that the rows lack, or is older than one that they have, as after a rollback.
    /// Newer code may remove an upcast that no stored event needs any more.
    func isOutdated<Database>(for sources: [RowSource<Database>]) -> Bool {
        sources.contains { source in
            guard let applied = applied[source.kind] else { return false }
            return !source.valueChanges.allSatisfy(applied.contains) || applied.contains { $0.version > source.version }
        }
    }

    /// Records the upcasts of the kinds that have none yet. Call it before writing any row.
    static func record<Store: RowStore>(
        in store: Store, for sources: [RowSource<Store.Database>], of cluster: any ClusterAccess
    ) async throws -> RowUpcasts {
        let stored = try await store.run { try $0.upcasts() }
        var upcasts = RowUpcasts(applied: stored.applied)
        for source in sources where upcasts.applied[source.kind] == nil {
            var changes = source.valueChanges
            if !changes.isEmpty, try await store.run({ try $0.position(of: source.kind) }) != nil {
                // Release 0.11 has made these rows, presumably with the code that serves.
                let codes = try await cluster.questions(about: source.kind, timeout: .seconds(10)).codes()
                let serving = try codes.map { try $0.code.get().version }
                changes.removeAll { change in serving.contains { $0 < change.version } }
            }
            upcasts.applied[source.kind] = changes
        }
        if upcasts != stored { try await store.run { [upcasts] in try $0.store(upcasts) } }
        return upcasts
    }

    /// Asks an operator to accept the rows for this code.
    func awaiting<Database>(_ sources: [RowSource<Database>]) -> RowUpcasts {
        RowUpcasts(applied: applied, awaited: Dictionary(sources.map { ($0.kind, $0.valueChanges) }) { $1 })
    }

    /// Nil if nobody has asked.
    fileprivate var accepted: RowUpcasts? { awaited.map { RowUpcasts(applied: applied.merging($0) { $1 }) } }
}

extension ModelTables {
    /// The definition of their column in `holdfast_model`.
    static var upcastsColumn: String { #"upcasts text NOT NULL DEFAULT '{"applied":{}}'"# }

    /// False for tables of release 0.11 that no newer writer has opened.
    func hasUpcasts() throws -> Bool { try query("SELECT * FROM holdfast_model").first?["upcasts"] != nil }

    /// - Returns: whether the tables were those of release 0.11.
    package func upgradeModelTables() throws -> Bool {
        if try hasUpcasts() { return false }
        try query("ALTER TABLE holdfast_model ADD COLUMN \(Self.upcastsColumn)")
        return true
    }

    func upcasts() throws -> RowUpcasts {
        let json = try query("SELECT upcasts FROM holdfast_model").first?["upcasts"] ?? ""
        return try JSON.decode(RowUpcasts.self, from: Array(json.utf8))
    }

    func store(_ upcasts: RowUpcasts) throws {
        try query("UPDATE holdfast_model SET upcasts = $1", String(decoding: JSON.encode(upcasts), as: UTF8.self))
    }

    /// Lets the program that has stopped at outdated rows continue with them.
    /// - Returns: false if none has.
    package func acceptRows() throws -> Bool {
        guard try hasUpcasts(), let accepted = try upcasts().accepted else { return false }
        try store(accepted)
        return true
    }
}
