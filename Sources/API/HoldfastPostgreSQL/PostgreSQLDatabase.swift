public import Foundation
internal import HoldfastNode
internal import HoldfastProtocol

/// A connection inside a transaction, with which a projection writes its rows.
///
/// While changes are applied, statements are sent without waiting for each answer. An error is therefore found later,
/// but still attributed to the change that caused it.
public final class PostgreSQLDatabase {
    private let library: LibPQ
    private let handle: OpaquePointer?
    /// The names of the prepared statements, by their SQL text.
    private var statements: [String: String] = [:]
    private var statementsMade = 0
    private var isPipelined = false
    private var isLost = false
    /// Commands whose answers have not been read.
    private var unanswered: [Command] = []
    private var item: FeedItem?
    /// The first error of a transaction that can no longer be committed, even if `apply` caught it.
    private var fault: (any Error)?
    /// Parameters of the command that is being sent.
    private var texts: [UInt8] = []

    private struct Command {
        /// The change that it is for.
        var item: FeedItem?
        /// The SQL that it prepares, if any.
        var prepared: String?
    }

    /// Commands that may be on their way together.
    private static let unansweredMax = 1_024
    /// How many prepared statements to keep: code that writes values into the SQL text creates a new one each time.
    private static let statementsMax = 256

    /// - Throws: `PostgreSQLError` if the connection fails.
    init(_ library: LibPQ, _ parameters: [(String, String)]) throws {
        self.library = library
        let keys = parameters.map(\.0)
        let values = parameters.map(\.1)
        handle = Self.withTexts(keys) { keys in
            // 1: the database name may be a complete address.
            Self.withTexts(values) { values in library.connectdbParams(keys, values, 1) }
        }
        guard isConnected else {
            defer { library.finish(handle) }
            throw lost()
        }
    }

    private static func withTexts<R>(_ texts: [String], _ body: (LibPQ.Texts?) -> R) -> R {
        let bytes = texts.map { Array($0.utf8CString) }
        func next(_ index: Int, _ pointers: [UnsafePointer<CChar>?]) -> R {
            guard index < bytes.count else {
                return (pointers + [nil]).withUnsafeBufferPointer { body($0.baseAddress) }
            }
            return bytes[index].withUnsafeBufferPointer { next(index + 1, pointers + [$0.baseAddress]) }
        }
        return next(0, [])
    }

    /// Closes the connection. Call it once, last.
    func finish() { library.finish(handle) }

    var isConnected: Bool { !isLost && library.status(handle) == LibPQ.isConnected }

    private func lost(_ message: LibPQ.Text? = nil) -> PostgreSQLError {
        isLost = true
        let message = (message ?? library.errorMessage(handle)).map { String(cString: $0) } ?? ""
        // Later lines only suggest causes.
        let line = message.split(separator: "\n").first.map(String.init)
        return PostgreSQLError(code: PostgreSQLError.connectionLost, message: line ?? "the connection is lost")
    }

    // MARK: Statements

    /// Runs a statement that returns no rows. `$1` stands for the first value, and so on.
    ///
    /// In `makeTables`, SQL without values may be several statements, separated by semicolons.
    /// - Throws: ``PostgreSQLError``; in `apply`, a later call may throw it. A failed statement fails the whole
    ///   transaction even if you catch its error, unless you roll back to a `SAVEPOINT`.
    public func execute(_ sql: String, _ values: (any PostgreSQLValue)?...) throws {
        guard isPipelined else { return library.clear(try run(sql, values)) }
        try send(sql, values)
        if unanswered.count >= Self.unansweredMax { try checkAnswers() }
    }

    /// Runs a statement, and waits for its rows.
    /// - Throws: ``PostgreSQLError``, as ``execute(_:_:)``; also of a statement before this one.
    public func rows(_ sql: String, _ values: (any PostgreSQLValue)?...) throws -> [PostgreSQLRow] {
        try fetch(sql, values).map(PostgreSQLRow.init)
    }

    private func fetch(_ sql: String, _ values: [(any PostgreSQLValue)?]) throws -> [[String: String]] {
        let result: OpaquePointer?
        if isPipelined {
            try checkAnswers()
            try send(sql, values)
            result = try readAnswers()
        } else {
            result = try run(sql, values)
        }
        defer { library.clear(result) }
        let columns = (0..<library.nfields(result)).map { library.fname(result, $0).map { String(cString: $0) } ?? "" }
        return (0..<library.ntuples(result)).map { row in
            var fields: [String: String] = [:]
            for (number, column) in columns.enumerated() where library.getisnull(result, row, CInt(number)) == 0 {
                fields[column] = library.getvalue(result, row, CInt(number)).map { String(cString: $0) }
            }
            return fields
        }
    }

    private func run(_ sql: String, _ values: [(any PostgreSQLValue)?]) throws -> OpaquePointer? {
        let result =
            values.isEmpty
            ? library.exec(handle, sql)
            : try withParameters(values) {
                library.execParams(handle, sql, CInt(values.count), nil, $0, nil, nil, 0)
            }
        let error = error(of: result)
        note(error)
        guard let error else { return result }
        library.clear(result)
        // For later statements PostgreSQL only reports that the transaction has failed.
        throw fault ?? error
    }

    private func send(_ sql: String, _ values: [(any PostgreSQLValue)?]) throws {
        // An unnamed statement, which the next one replaces.
        var name = statements[sql] ?? ""
        if name.isEmpty {
            if statements.count < Self.statementsMax {
                name = "s\(statementsMade)"
                statementsMade += 1
                statements[sql] = name
            }
            guard library.sendPrepare(handle, name, sql, 0, nil) == 1 else { throw lost() }
            unanswered.append(Command(item: item, prepared: sql))
        }
        let isSent = try withParameters(values) {
            library.sendQueryPrepared(handle, name, CInt(values.count), $0, nil, nil, 0)
        }
        guard isSent == 1 else { throw lost() }
        unanswered.append(Command(item: item))
    }

    private func withParameters<R>(_ values: [(any PostgreSQLValue)?], _ body: (LibPQ.Texts?) -> R) throws -> R {
        texts.removeAll(keepingCapacity: true)
        var starts: [Int?] = []
        for value in values {
            starts.append(value == nil ? nil : texts.count)
            guard let value else { continue }
            let text = value.postgreSQLText
            guard !text.utf8.contains(0) else {
                throw PostgreSQLError(code: "22021", message: "PostgreSQL has no texts with the character U+0000")
            }
            texts.append(contentsOf: text.utf8)
            texts.append(0)
        }
        return texts.withUnsafeBytes { bytes in
            let pointers = starts.map { start in
                start.flatMap { bytes.baseAddress?.advanced(by: $0).assumingMemoryBound(to: CChar.self) }
            }
            return pointers.withUnsafeBufferPointer { body($0.baseAddress) }
        }
    }

    /// Reads all outstanding answers.
    ///
    /// - Returns: the last one, for its rows.
    /// - Throws: the first error.
    private func readAnswers() throws -> OpaquePointer? {
        guard !unanswered.isEmpty else { return nil }
        defer { unanswered.removeAll(keepingCapacity: true) }
        guard library.pipelineSync(handle) == 1 else { throw lost() }
        var first: (error: PostgreSQLError, item: FeedItem?)?
        var last: OpaquePointer?
        for command in unanswered where !isLost {
            var isAnswered = false
            while let result = library.getResult(handle) {
                isAnswered = true
                library.clear(last)
                last = result
                // It was refused, or skipped after another error.
                if let sql = command.prepared, library.resultStatus(result) != LibPQ.commandDone {
                    statements[sql] = nil
                }
                if first == nil, let error = error(of: result) { first = (error, command.item) }
            }
            if !isAnswered, first == nil { first = (lost(), nil) }
        }
        // The result that ends the pipeline.
        if !isLost { library.clear(library.getResult(handle)) }
        note(first?.error, of: first?.item)
        guard let first else { return last }
        library.clear(last)
        throw first.error
    }

    /// Remembers why the transaction cannot be committed, until its end or a rollback to a savepoint.
    private func note(_ error: PostgreSQLError?, of item: FeedItem? = nil) {
        guard library.transactionStatus(handle) == LibPQ.inFailedTransaction else { return fault = nil }
        guard fault == nil, let error else { return }
        fault = error.isOfServer ? error : item.map { StoppedChange(item: $0, error: "\(error)") } ?? error
    }

    private func error(of result: OpaquePointer?) -> PostgreSQLError? {
        guard let result else { return lost() }
        let status = library.resultStatus(result)
        if [LibPQ.commandDone, LibPQ.rowsFollow, LibPQ.emptyQuery, LibPQ.wasSkipped].contains(status) { return nil }
        guard status == LibPQ.failed else {
            return PostgreSQLError(code: "0A000", message: "COPY cannot be used here")
        }
        func field(_ letter: Character) -> String? {
            library.resultErrorField(result, CInt(letter.asciiValue!)).map { String(cString: $0) }
        }
        // Errors without a code come from the library itself and concern the connection.
        guard let code = field("C") else { return lost(library.resultErrorMessage(result)) }
        let message = [field("M"), field("D"), field("H")].compactMap { $0 }.joined(separator: "; ")
        return PostgreSQLError(code: code, message: message)
    }

    // MARK: Transactions

    /// Attributes errors from here on to this change.
    func begin(_ item: FeedItem) { self.item = item }

    /// Runs `body` in one transaction, which is rolled back if it throws.
    ///
    /// - Parameter isReading: whether it only reads, from one snapshot.
    func transact<R>(isReading: Bool = false, _ body: (PostgreSQLDatabase) throws -> R) throws -> R {
        library.clear(try run(isReading ? "BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY" : "BEGIN", []))
        do {
            let value = try body(self)
            // A reader may catch an error and still return a result.
            if !isReading { try requireTransaction() }
            library.clear(try run("COMMIT", []))
            return value
        } catch {
            if isConnected { library.clear(library.exec(handle, "ROLLBACK")) }
            throw error
        }
    }

    /// COMMIT of a transaction that has failed rolls it back, and reports no error.
    private func requireTransaction() throws {
        guard library.transactionStatus(handle) != LibPQ.inTransaction else { return }
        throw fault
            ?? PostgreSQLError(
                code: "25P01",
                message:
                    "the read model's code has ended its own transaction; remove BEGIN, COMMIT and ROLLBACK from that code"
            )
    }

    /// Runs `body` in one transaction, without waiting for each answer.
    ///
    /// - Throws: `StoppedChange` if a change is at fault.
    func pipeline<R>(_ body: (PostgreSQLDatabase) throws -> R) throws -> R {
        guard library.enterPipelineMode(handle) == 1 else { throw lost() }
        isPipelined = true
        do {
            try send("BEGIN", [])
            let value = try body(self)
            item = nil
            try checkAnswers()
            try requireTransaction()
            try send("COMMIT", [])
            try checkAnswers()
            leavePipeline()
            return value
        } catch {
            item = nil
            if isConnected { try? checkAnswers() }
            guard isConnected else { throw error }
            // An earlier change may be at fault.
            let cause = fault ?? error
            leavePipeline()
            // After an error, statements sent later were not prepared.
            library.clear(library.exec(handle, "ROLLBACK"))
            library.clear(library.exec(handle, "DEALLOCATE ALL"))
            statements = [:]
            throw cause
        }
    }

    private func checkAnswers() throws { library.clear(try readAnswers()) }

    private func leavePipeline() {
        _ = library.exitPipelineMode(handle)
        isPipelined = false
    }
}

extension PostgreSQLDatabase: ModelTables {
    package func textRows(_ sql: String, _ values: [String]) throws -> [[String: String]] { try fetch(sql, values) }
}

/// A row of a result.
public struct PostgreSQLRow: Hashable, Sendable {
    fileprivate let fields: [String: String]

    /// A column's value; nil for NULL, for a missing column, and if the text does not have the value's form.
    public subscript<Value: PostgreSQLValue>(column: String) -> Value? {
        fields[column].flatMap { Value(postgreSQLText: $0) }
    }
}

/// An error from PostgreSQL or its client library.
public struct PostgreSQLError: Error, Hashable, CustomStringConvertible {
    /// The SQLSTATE, such as `23505` for a duplicate row; empty if the connection is lost.
    /// - SeeAlso: https://www.postgresql.org/docs/current/errcodes-appendix.html
    public var code: String
    /// The server's message, with its detail and hint.
    public var message: String

    /// The code and the message.
    public var description: String { code.isEmpty ? message : "\(message) (SQLSTATE \(code))" }

    /// Whether the server, the connection or the transaction is the cause, rather than the statement.
    var isOfServer: Bool {
        code.isEmpty
            || ["08", "25", "28", "3D", "40", "53", "55", "57", "58", "XX"].contains(String(code.prefix(2)))
    }

    static let connectionLost = ""
    static let lockNotAvailable = "55P03"
    static let (noSuchTable, noSuchSchema) = ("42P01", "3F000")
}

extension PostgreSQLError: LocalizedError {
    /// The same as `description`.
    public var errorDescription: String? { description }
}
