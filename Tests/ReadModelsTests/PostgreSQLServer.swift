import Foundation
import Testing

/// A PostgreSQL server with an empty data folder, for one test. Stopped when it is deallocated.
///
/// Its sessions begin with settings that a database or a role may well have, and none of them is the usual one.
final class PostgreSQLServer {
    /// The programs of the newest installed version; nil if there is none.
    static let programs: String? = {
        let root = "/usr/lib/postgresql"
        let versions = (try? FileManager.default.contentsOfDirectory(atPath: root)) ?? []
        return versions.compactMap { Int($0) }.max().map { "\(root)/\($0)/bin" }
    }()

    /// What libpq is given.
    var address: String { "host=\(folder) dbname=postgres user=tests" }
    private let folder: String

    private var server: Process?

    init() throws {
        folder = try Self.makeFolder()
        try Self.finish(["cp", "-a", "\(Self.template.get())/data", folder], in: folder)
        try start()
    }

    /// A folder with an empty database, which is much faster to copy than to create. Deleted when the tests end.
    private static let template: Result<String, any Error> = Result {
        let folder = try makeFolder()
        let options = ["-D", "data", "-A", "trust", "-U", "tests", "--no-sync", "-E", "UTF8", "--locale", "C"]
        let programs = try #require(PostgreSQLServer.programs)
        try finish(["\(programs)/initdb"] + options, in: folder)
        atexit { try? FileManager.default.removeItem(atPath: PostgreSQLServer.template.get()) }
        return folder
    }

    private static func makeFolder() throws -> String {
        let folder = "/tmp/holdfast-pg-\(UUID().uuidString.prefix(8))"
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        if geteuid() == 0 {
            let account = try #require(getpwnam("postgres")).pointee
            try #require(chown(folder, account.pw_uid, account.pw_gid) == 0)
        }
        return folder
    }

    private static let settings = [
        "DateStyle=SQL, DMY", "TimeZone=Asia/Kolkata", "IntervalStyle=iso_8601", "bytea_output=escape",
        "extra_float_digits=-5", "standard_conforming_strings=off", "default_transaction_read_only=on",
        "default_transaction_isolation=serializable",
    ]

    /// - Parameter port: on 127.0.0.1, beside the socket in its folder.
    func start(port: Int? = nil) throws {
        let places = port.map { ["listen_addresses=127.0.0.1", "port=\($0)"] } ?? ["listen_addresses="]
        let settings = places + ["unix_socket_directories=\(folder)", "fsync=off"] + Self.settings
        let programs = try #require(Self.programs)
        server = try Self.run(
            ["\(programs)/postgres", "-D", "\(folder)/data"] + settings.flatMap { ["-c", $0] }, in: folder)
    }

    /// Like a power cut.
    func kill() {
        guard let server else { return }
        Foundation.kill(server.processIdentifier, SIGQUIT)
        server.waitUntilExit()
        self.server = nil
    }

    deinit {
        kill()
        try? FileManager.default.removeItem(atPath: folder)
    }

    private static func finish(_ command: [String], in folder: String) throws {
        let process = try run(command, in: folder)
        process.waitUntilExit()
        try #require(process.terminationStatus == 0)
    }

    private static func run(_ command: [String], in folder: String) throws -> Process {
        let process = Process()
        // PostgreSQL refuses to run as root.
        let prefix = geteuid() == 0 ? ["setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups"] : []
        process.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        process.arguments = prefix + command
        process.currentDirectoryURL = URL(fileURLWithPath: folder)
        process.standardOutput = FileHandle.nullDevice
        process.standardError = FileHandle.nullDevice
        try process.run()
        return process
    }
}
