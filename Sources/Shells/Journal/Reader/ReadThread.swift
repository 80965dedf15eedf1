import HoldfastPrimitives
import HoldfastShards

/// A reader on a thread of its own.
///
/// `@unchecked Sendable`: only that thread uses the reader, and `close` after the thread has ended.
final class ReadThread: @unchecked Sendable {
    private let thread: WorkThread
    private let reader: JournalReader
    private let hop: Journal.Hop

    init(_ name: String, _ reader: JournalReader, _ hop: @escaping Journal.Hop) {
        thread = WorkThread(name: name)
        self.reader = reader
        self.hop = hop
    }

    func run<Value: Sendable>(
        _ completion: @escaping @Sendable (Result<Value, JournalError>) -> Void,
        _ body: @escaping @Sendable (JournalReader) throws(JournalError) -> Value
    ) {
        let isAccepted = thread.submit { [self] in
            let result = Result { () throws(JournalError) in try body(reader) }
            hop { completion(result) }
        }
        if !isAccepted { hop { completion(.failure(.closed)) } }
    }

    func close() {
        thread.stop()
        reader.close()
    }
}

/// Loads states and keys for some shards. It opens its reader for the first load, as many nodes never need it.
///
/// `@unchecked Sendable` as `ReadThread`.
final class LoadThread: @unchecked Sendable {
    typealias Open = @Sendable () throws(JournalError) -> JournalReader
    typealias Completion = @Sendable (Result<[LoadResult], JournalError>) -> Void

    static let count = 8
    /// Enough for the inner pages of the tables. SQLite empties a reader's cache after each commit anyway.
    static let cacheKiB = 1_024

    private let thread = WorkThread(name: "journal-load")
    private let open: Open
    /// Nil before the first load.
    private var reader: Result<JournalReader, JournalError>?
    private let fallback: ReadThread
    private let hop: Journal.Hop

    /// - Parameter fallback: does all loads if no reader can be opened, as when the process has too many open files.
    init(_ open: @escaping Open, fallback: ReadThread, _ hop: @escaping Journal.Hop) {
        self.open = open
        self.fallback = fallback
        self.hop = hop
    }

    func load(_ group: GroupID, _ requests: [LoadRequest], _ completion: @escaping Completion) {
        let isAccepted = thread.submit { [self] in
            if reader == nil { reader = Result(catching: open) }
            guard case .success(let reader) = reader else {
                return fallback.run(completion) { reader throws(JournalError) in try reader.load(group, requests) }
            }
            let result = Result { () throws(JournalError) in try reader.load(group, requests) }
            hop { completion(result) }
        }
        if !isAccepted { hop { completion(.failure(.closed)) } }
    }

    func close() {
        thread.stop()
        if case .success(let reader) = reader { reader.close() }
    }
}
