internal import Foundation
internal import HoldfastEntities
internal import Synchronization

/// A connection with its own thread for blocking calls.
///
/// `@unchecked Sendable`: `database` and `isFinished` are only used on `queue`, and in `deinit`.
final class PostgreSQLConnection: @unchecked Sendable {
    private let queue = DispatchQueue(label: "holdfast.postgresql")
    private let database: PostgreSQLDatabase
    private var isFinished = false

    private init(_ database: PostgreSQLDatabase) { self.database = database }

    /// Connects, and makes `schema` the default for table names.
    ///
    /// - Parameters:
    ///   - address: in libpq's format: `postgresql://HOST/DATABASE`, or `host=… dbname=…`. What it leaves out comes from
    ///     the environment (`PGHOST`, …), or has defaults that notice a lost server.
    ///   - isWriter: whether it writes the rows, and so turns off the server's time limits.
    static func open(_ address: String, schema: String, isWriter: Bool = false) async throws -> PostgreSQLConnection {
        let library = try LibPQ.shared.get()
        return try await run(on: DispatchQueue(label: "holdfast.postgresql.connect")) {
            let database = try PostgreSQLDatabase(library, parameters(address, schema: schema))
            do {
                try database.execute(Self.settings)
                try database.execute("SET search_path = \(schema.quoted), public")
                if isWriter { try database.execute(Self.writerSettings) }
            } catch {
                database.finish()
                throw error
            }
            return PostgreSQLConnection(database)
        }
    }

    /// Later parameters override earlier ones, so those before the address are defaults.
    private static func parameters(_ address: String, schema: String) -> [(String, String)] {
        // Nothing is sent while a statement runs, and by default the system notices a lost server only after two hours.
        var parameters = [
            ("keepalives_idle", "5"), ("keepalives_interval", "2"), ("keepalives_count", "3"),
            ("tcp_user_timeout", "10000"),
        ]
        if getenv("PGCONNECT_TIMEOUT") == nil { parameters.append(("connect_timeout", "10")) }
        return parameters + [
            ("fallback_application_name", "holdfast \(schema)"), ("dbname", address), ("client_encoding", "UTF8"),
        ]
    }

    /// Overrides what a server, database or role may have set: the formats that `PostgreSQLValue` reads, and the mode
    /// of transactions.
    private static let settings = """
        SET client_min_messages = warning; SET DateStyle = 'ISO'; SET TimeZone = 'UTC'; SET bytea_output = hex;
        SET extra_float_digits = 3;
        SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL READ COMMITTED, READ WRITE
        """

    /// Turns off time limits, and makes the server release a lost writer's lock within seconds. Skips settings that
    /// this server lacks or that the address sets (`options=-c…`).
    private static let writerSettings = """
        SELECT set_config(name, wanted.setting, false) FROM pg_settings JOIN (VALUES
            ('statement_timeout', '0'), ('lock_timeout', '0'), ('transaction_timeout', '0'),
            ('idle_in_transaction_session_timeout', '0'), ('idle_session_timeout', '0'),
            ('tcp_keepalives_idle', '5'), ('tcp_keepalives_interval', '2'), ('tcp_keepalives_count', '3'),
            ('tcp_user_timeout', '10000')
        ) AS wanted(name, setting) USING (name) WHERE source <> 'client'
        """

    /// Whether the server answered the last request.
    var isConnected: Bool {
        get async { (try? await run { $0.isConnected }) ?? false }
    }

    /// Runs `body` on the connection's thread, one after the other.
    func run<R: Sendable>(_ body: @escaping @Sendable (PostgreSQLDatabase) throws -> R) async throws -> R {
        try await Self.run(on: queue) { [self] in
            guard !isFinished else { throw CancellationError() }
            return try body(database)
        }
    }

    private static func run<R: Sendable>(
        on queue: DispatchQueue, _ body: @escaping @Sendable () throws -> R
    ) async throws -> R {
        try await withCheckedThrowingContinuation { continuation in
            queue.async { continuation.resume(with: Result(catching: body)) }
        }
    }

    /// Closes the connection after the current work.
    func close() {
        queue.async { [self] in
            if !isFinished { database.finish() }
            isFinished = true
        }
    }

    deinit { if !isFinished { database.finish() } }
}

extension String {
    /// The text as a quoted SQL identifier.
    var quoted: String { "\"" + replacing("\"", with: "\"\"") + "\"" }
}

/// A connection for reading, which reconnects after a failure.
final class SchemaReader: Sendable {
    private let schema: String
    private let address: String
    private let connection = Mutex<PostgreSQLConnection?>(nil)

    init(schema: String, address: String) {
        self.schema = schema
        self.address = address
    }

    func read<Value: Sendable>(
        _ body: @escaping @Sendable (PostgreSQLDatabase) throws -> Value
    ) async throws -> Value {
        try await run { try $0.transact(isReading: true, body) }
    }

    func run<Value: Sendable>(
        _ body: @escaping @Sendable (PostgreSQLDatabase) throws -> Value
    ) async throws -> Value {
        if let kept = connection.withLock({ $0 }) {
            do { return try await kept.run(body) } catch {
                guard await !kept.isConnected else { throw error }
                // The server may have ended it long ago.
                connection.withLock { if $0 === kept { $0 = nil } }
            }
        }
        let new = try await PostgreSQLConnection.open(address, schema: schema)
        connection.withLock { $0 = new }
        return try await new.run(body)
    }
}

/// PostgreSQL's client library, loaded on first use, so that programs can be built without it or its headers.
/// - SeeAlso: https://www.postgresql.org/docs/current/libpq.html
struct LibPQ: Sendable {
    typealias Text = UnsafePointer<CChar>
    typealias Texts = UnsafePointer<UnsafePointer<CChar>?>

    let connectdbParams: @convention(c) (Texts?, Texts?, CInt) -> OpaquePointer?
    let status: @convention(c) (OpaquePointer?) -> CInt
    let transactionStatus: @convention(c) (OpaquePointer?) -> CInt
    let errorMessage: @convention(c) (OpaquePointer?) -> Text?
    let finish: @convention(c) (OpaquePointer?) -> Void
    let exec: @convention(c) (OpaquePointer?, Text?) -> OpaquePointer?
    let sendPrepare: @convention(c) (OpaquePointer?, Text?, Text?, CInt, UnsafePointer<UInt32>?) -> CInt
    let sendQueryPrepared:
        @convention(c) (OpaquePointer?, Text?, CInt, Texts?, UnsafePointer<CInt>?, UnsafePointer<CInt>?, CInt) -> CInt
    let execParams:
        @convention(c) (
            OpaquePointer?, Text?, CInt, UnsafePointer<UInt32>?, Texts?, UnsafePointer<CInt>?, UnsafePointer<CInt>?,
            CInt
        ) -> OpaquePointer?
    let getResult: @convention(c) (OpaquePointer?) -> OpaquePointer?
    let enterPipelineMode: @convention(c) (OpaquePointer?) -> CInt
    let exitPipelineMode: @convention(c) (OpaquePointer?) -> CInt
    let pipelineSync: @convention(c) (OpaquePointer?) -> CInt
    let resultStatus: @convention(c) (OpaquePointer?) -> CInt
    let resultErrorField: @convention(c) (OpaquePointer?, CInt) -> Text?
    let resultErrorMessage: @convention(c) (OpaquePointer?) -> Text?
    let clear: @convention(c) (OpaquePointer?) -> Void
    let ntuples: @convention(c) (OpaquePointer?) -> CInt
    let nfields: @convention(c) (OpaquePointer?) -> CInt
    let fname: @convention(c) (OpaquePointer?, CInt) -> Text?
    let getvalue: @convention(c) (OpaquePointer?, CInt, CInt) -> Text?
    let getisnull: @convention(c) (OpaquePointer?, CInt, CInt) -> CInt

    /// `CONNECTION_OK`.
    static let isConnected: CInt = 0
    /// Of `PGTransactionStatusType`: one that can be committed, and one that an error has ended.
    static let (inTransaction, inFailedTransaction): (CInt, CInt) = (2, 3)
    /// Of `ExecStatusType`.
    static let (commandDone, rowsFollow): (CInt, CInt) = (1, 2)
    static let (emptyQuery, failed, wasSkipped): (CInt, CInt, CInt) = (0, 7, 11)

    /// The library, or why it could not be loaded.
    static let shared: Result<LibPQ, Failure> = {
        let names = [
            "libpq.so.5", "libpq.5.dylib", "/opt/homebrew/opt/libpq/lib/libpq.5.dylib",
            "/usr/local/opt/libpq/lib/libpq.5.dylib",
        ]
        for name in names {
            guard let library = dlopen(name, RTLD_NOW | RTLD_LOCAL) else { continue }
            return Result { () throws(Failure) in try LibPQ(library) }
        }
        return .failure(
            Failure(
                .unavailable,
                "PostgreSQL's client library (libpq.so.5) cannot be opened; install it: apt-get install libpq5"))
    }()

    private init(_ library: UnsafeMutableRawPointer) throws(Failure) {
        func function<F>(_ name: String) throws(Failure) -> F {
            guard let address = dlsym(library, name) else {
                throw Failure(
                    .unavailable, "PostgreSQL's client library has no \(name): it is older than version 14; update it")
            }
            return unsafeBitCast(address, to: F.self)
        }
        connectdbParams = try function("PQconnectdbParams")
        status = try function("PQstatus")
        transactionStatus = try function("PQtransactionStatus")
        errorMessage = try function("PQerrorMessage")
        finish = try function("PQfinish")
        exec = try function("PQexec")
        sendPrepare = try function("PQsendPrepare")
        sendQueryPrepared = try function("PQsendQueryPrepared")
        execParams = try function("PQexecParams")
        getResult = try function("PQgetResult")
        enterPipelineMode = try function("PQenterPipelineMode")
        exitPipelineMode = try function("PQexitPipelineMode")
        pipelineSync = try function("PQpipelineSync")
        resultStatus = try function("PQresultStatus")
        resultErrorField = try function("PQresultErrorField")
        resultErrorMessage = try function("PQresultErrorMessage")
        clear = try function("PQclear")
        ntuples = try function("PQntuples")
        nfields = try function("PQnfields")
        fname = try function("PQfname")
        getvalue = try function("PQgetvalue")
        getisnull = try function("PQgetisnull")
    }
}
