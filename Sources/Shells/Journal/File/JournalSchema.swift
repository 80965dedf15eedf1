import HoldfastMigrations
import Synchronization

/// Brings a journal's tables and views up to date with `Migrations`, and verifies its views.
enum JournalSchema {
    /// Applies the missing migrations, each in its own transaction.
    static func migrate(_ connection: Connection) throws(JournalError) {
        let version = try appliedVersion(connection)
        for step in Migrations.all where step.version > version {
            try connection.execute("BEGIN IMMEDIATE")
            try connection.execute(step.sql)
            try connection.execute(
                "INSERT INTO migrations VALUES (\(step.version), '\(step.name)', \(wallMilliseconds()))")
            if !step.isAddition { try connection.execute("PRAGMA user_version = \(step.version)") }
            KillPoint.pass(.migration)
            try connection.execute("COMMIT")
        }
        if try connection.userVersion() < Migrations.previous {
            try connection.execute("PRAGMA user_version = \(Migrations.previous)")
        }
    }

    /// The file's schema version; 0 for an empty file.
    static func appliedVersion(_ connection: Connection) throws(JournalError) -> Int {
        let version = try connection.userVersion()
        // A migration that the release before it can ignore does not raise `user_version`.
        return version > 0 ? max(version, Int(try connection.integer("SELECT max(version) FROM migrations") ?? 0)) : 0
    }

    // MARK: Views

    /// Replaces the views that are missing or differ from `sql`, in one transaction. Writes nothing if there are none.
    ///
    /// Leaves other views and the schema version alone, so the previous release can still open the file. Keeps a copy of
    /// each new definition, so that a release with other views can distinguish it from a damaged one.
    static func updateViews(_ connection: Connection, to sql: String = Migrations.views) throws(JournalError) {
        try connection.execute("CREATE TABLE IF NOT EXISTS " + ViewBounds.table)
        let found = try definitions(connection)
        let wanted = try views(createdBy: [sql])
        // A user may have had a table or view under a name that a later release took.
        let ours = try writtenViews(connection, through: Migrations.newest)
        let others = try definitions(connection, from: "sqlite_schema WHERE type IN ('table', 'view', 'index')")
        let taken = Set(others.keys.filter { ours[$0] == nil && others[$0] != wanted[$0] }.map { $0.lowercased() })
        let changed = wanted.filter { !taken.contains($0.key) }.filter { found[$0.key] != $0.value }
        guard !changed.isEmpty else { return }
        try connection.execute("BEGIN IMMEDIATE")
        try connection.execute(
            "CREATE TABLE IF NOT EXISTS view_definitions (name TEXT PRIMARY KEY, sql TEXT NOT NULL) STRICT")
        let copy = try connection.prepare("INSERT OR REPLACE INTO view_definitions VALUES (?1, ?2)")
        for (name, definition) in changed.sorted(by: <) {
            try connection.execute("DROP VIEW IF EXISTS \(name); \(definition)")
            try copy.run([.text(Array(name.utf8)), .text(Array(definition.utf8))])
        }
        KillPoint.pass(.migration)
        try connection.execute("COMMIT")
    }

    /// Describes the views that are neither current nor as a migration or `updateViews` left them. Ignores users' views.
    static func viewProblems(_ connection: Connection) throws(JournalError) -> [String] {
        let version = try connection.userVersion()
        let written = try writtenViews(connection, through: version)
        let current = try views(createdBy: [Migrations.views])
        let found = try definitions(connection)
        return written.keys.sorted().compactMap { name in
            if let sql = found[name], sql == written[name] || sql == current[name] { return nil }
            return
                "the view `\(name)` is not the one of version \(version) and may show wrong data; the node restores it when it starts"
        }
    }

    /// The views that the migrations up to a version and `updateViews` have written.
    private static func writtenViews(_ connection: Connection, through version: Int) throws(JournalError) -> [String:
        String]
    {
        var written = try views(createdBy: Migrations.all.filter { $0.version <= version }.map(\.sql))
        if try connection.integer("SELECT count(*) FROM sqlite_schema WHERE name = 'view_definitions'") == 1 {
            written.merge(try definitions(connection, from: "view_definitions")) { $1 }
        }
        return written
    }

    /// The results of `views(createdBy:)`. Computing them takes most of the time that opening a journal needs.
    private static let knownViews = Mutex<[[String]: [String: String]]>([:])

    /// Runs `scripts` in an empty database, to get the views' definitions exactly as SQLite stores them.
    private static func views(createdBy scripts: [String]) throws(JournalError) -> [String: String] {
        if let known = knownViews.withLock({ $0[scripts] }) { return known }
        let scratch = try Connection(path: ":memory:", access: .create)
        defer { scratch.close() }
        for script in scripts { try scratch.execute(script) }
        let views = try definitions(scratch)
        knownViews.withLock { $0[scripts] = views }
        return views
    }

    /// The SQL of views, by name.
    private static func definitions(
        _ connection: Connection, from source: String = "sqlite_schema WHERE type = 'view'"
    ) throws(JournalError) -> [String: String] {
        let row = try connection.prepare("SELECT name, sql FROM \(source)")
        var definitions: [String: String] = [:]
        while try row.step() { definitions[row.text(0)] = row.text(1) }
        return definitions
    }
}
