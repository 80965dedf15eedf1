/// The journal's schema. Tables change in steps that are applied in order, each in one transaction, and never edited once
/// shipped. Views have no steps, as they store nothing.
public enum Migrations {
    public struct Step: Sendable {
        /// 1, 2, 3 …; SQLite's `user_version` after it.
        public let version: Int
        public let name: String
        public let sql: String
        /// Whether the previous release can still use the file. Then `user_version` is raised only once the cluster is
        /// finalized, so that a node can go back until then.
        public var isAddition = false
    }

    public static let all: [Step] = [
        Step(version: 1, name: "journal", sql: text(PackageResources.V0001_journal_sql)),
        Step(version: 2, name: "promises", sql: text(PackageResources.V0002_promises_sql)),
        Step(version: 3, name: "starts", sql: text(PackageResources.V0003_starts_sql)),
        Step(version: 4, name: "details", sql: text(PackageResources.V0004_details_sql)),
        Step(version: 5, name: "versions", sql: text(PackageResources.V0005_versions_sql)),
        Step(version: 6, name: "schedules", sql: text(PackageResources.V0006_schedules_sql)),
        Step(version: 7, name: "work", sql: text(PackageResources.V0007_work_sql)),
        Step(version: 8, name: "erasures", sql: text(PackageResources.V0008_erasures_sql)),
        Step(version: 9, name: "runs", sql: text(PackageResources.V0009_runs_sql)),
        Step(
            version: 10, name: "erasure_times", sql: "ALTER TABLE erasures ADD COLUMN erased_at INTEGER;"),
        // The rows of generated keys have negated replica numbers, which needs no new table.
        Step(version: 11, name: "generated_keys", sql: "", isAddition: true),
    ]

    /// The newest version that the previous release knows.
    package static var previous: Int { all.count { !$0.isAddition } }

    /// The statements that create the current views.
    public static let views: String = text(PackageResources.views_sql)

    /// The newest version that this binary knows.
    public static var newest: Int { all.count }

    private static func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }
}
