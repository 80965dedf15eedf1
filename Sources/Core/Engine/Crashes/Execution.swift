internal import HoldfastEntities
public import HoldfastPrimitives
internal import HoldfastProtocol

/// One run of an application's code for one entity: a command, a query, or the load of a state.
///
/// Executions with the same kind, entity, name and payload are equal, no matter who asks: if one crashed a process, the
/// next one is expected to as well.
public struct Execution: Hashable, Sendable {
    public enum Step: UInt8, Hashable, Sendable {
        case command = 1
        case query = 2
        /// A stored state is decoded and events are applied to it.
        case load = 3
    }

    public var step: Step
    public var kind: String
    public var entity: [UInt8]
    /// The command's or query's stable name; empty for a load, and for the query of the whole state.
    public var name: String
    /// XXH64 of the command's or query's JSON; 0 for a load.
    public var payload: UInt64

    public init(_ step: Step, kind: String, entity: [UInt8], name: String, payload: UInt64) {
        self.step = step
        self.kind = kind
        self.entity = entity
        self.name = name
        self.payload = payload
    }

    public static func digest(_ payload: [UInt8]) -> UInt64 { Checksum.xxh64(payload, seed: 0) }

    init(_ command: EntityCommand) {
        self.init(
            .command, kind: command.kind, entity: command.entity, name: command.name,
            payload: Self.digest(command.payload))
    }

    init(_ query: EntityQuery) {
        self.init(.query, kind: query.kind, entity: query.entity, name: query.name, payload: Self.digest(query.payload))
    }

    /// Nil for a request that is neither a command nor a query.
    init?(_ request: borrowing Request) {
        switch copy request {
        case .command(let command): self.init(command)
        case .query(let query): self.init(query)
        case .history, .shard, .cluster: return nil
        }
    }

    static func load(_ kind: String, _ entity: [UInt8]) -> Execution {
        Execution(.load, kind: kind, entity: entity, name: "", payload: 0)
    }

    /// A key for hash tables.
    var digest: UInt64 {
        var (kind, name) = (kind, name)
        let first = kind.withUTF8 { Checksum.xxh64(UnsafeRawBufferPointer($0), seed: UInt64(step.rawValue) ^ payload) }
        return Checksum.xxh64(entity, seed: name.withUTF8 { Checksum.xxh64(UnsafeRawBufferPointer($0), seed: first) })
    }
}

/// Where a node notes what it is about to execute, so that its next process can read it after a crash.
public protocol ExecutionRecorder: AnyObject {
    func begin(
        _ step: Execution.Step, kind: String, entity: [UInt8], name: String, payload: [UInt8], request: RequestID?)
    /// - Parameter wasExecuted: whether the application's code may have run since `begin`.
    func end(wasExecuted: Bool)
    /// Keeps the digest of an execution that crashed for ten minutes, also for later processes.
    func remember(_ refused: UInt64)
    /// Digests that earlier processes kept.
    var remembered: Set<UInt64> { get }
    /// Removes the names of erased entities.
    func forget(where isErased: (_ entity: [UInt8]) -> Bool)
}

/// What a process was executing when it ended.
public struct LastExecution: Hashable, Sendable {
    public var execution: Execution
    public var request: RequestID?

    public init(_ execution: Execution, request: RequestID?) {
        self.execution = execution
        self.request = request
    }
}
