/// How often a node's journal was opened for writing, and by which processes.
///
/// The count alone does not identify an old copy of a folder, because the copy may be started often enough to catch up.
/// The processes do: a copy has another process at a start that the cluster has seen.
public struct StartHistory: Hashable, Sendable {
    /// Processes that are kept and sent. A copy that is started more often than this without meeting any other node is
    /// not recognized.
    public static let processesMax = 16

    /// 1 at the first start; 0 without a journal, as for a client.
    public private(set) var count: UInt64
    /// Newest first: the process of start `count`, then of the one before.
    public private(set) var processes: [UniqueID]

    /// - Parameter processes: newest first; what goes beyond `processesMax` or `count` is dropped.
    public init(count: UInt64, processes: [UniqueID]) {
        self.count = count
        self.processes = Array(processes.prefix(min(Self.processesMax, Int(clamping: count))))
    }

    /// A history of which only the newest process is known.
    public init(count: UInt64 = 0, process: UniqueID = .zero) { self.init(count: count, processes: [process]) }

    /// The process of the newest start; zero without a journal.
    public var process: UniqueID { processes.first ?? .zero }

    /// Counts a start.
    public mutating func begin(_ process: UniqueID) {
        self = StartHistory(count: count + 1, processes: [process] + processes)
    }

    /// Whether a start that another node has seen is missing here: then this is an old copy of the folder, or a copy of
    /// one in use. False if the start is too old to be known, and for start 0.
    public func lacks(start: UInt64, of process: UniqueID) -> Bool {
        guard start > 0 else { return false }
        guard start <= count else { return true }
        guard let offset = Int(exactly: count - start), offset < processes.count else { return false }
        return processes[offset] != process
    }
}
