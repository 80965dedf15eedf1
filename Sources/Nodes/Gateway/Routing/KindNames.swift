internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastShards
internal import Synchronization

/// The commands and queries of the kinds that this process runs, cached so that requests need not wait for the node's
/// event loop.
final class KindNames: Sendable {
    /// What a kind uses a name for.
    struct Role: Sendable {
        var isCommand = false
        var isQuery = false
    }

    final class Names: Sendable {
        static let none = Names()

        let isRunning: Bool
        /// For what its commands declare. A built-in kind's is known even if this node does not run it.
        let code: (any Entity.Type)?
        /// Whether it is Holdfast's own counter or ledger, and not an application's kind of that name.
        let isBuiltIn: Bool
        private let roles: [String: Role]

        init(isRunning: Bool = false, commands: [String] = [], queries: [String] = [], code: (any Entity.Type)? = nil) {
            self.isRunning = isRunning
            self.code = code
            isBuiltIn = code.map { BuiltInKinds.named($0.kind) == $0 } ?? false
            var roles: [String: Role] = [:]
            for name in commands { roles[name, default: Role()].isCommand = true }
            for name in queries { roles[name, default: Role()].isQuery = true }
            self.roles = roles
        }

        /// A caller's payload as the leader gets it. The built-in kinds have no dates, and need no mark.
        func external(_ payload: [UInt8]) -> [UInt8] { isBuiltIn ? payload : JSON.markedAsExternal(payload) }

        func role(of name: String) -> Role { roles[name] ?? Role() }
    }

    private let backend: any GatewayBackend
    /// A running kind does not change until the process ends.
    private let known = Mutex<[String: Names]>([:])

    init(_ backend: any GatewayBackend) { self.backend = backend }

    /// Nil if `names(of:)` would have to ask the node.
    func knownNames(of kind: String) -> Names? { known.withLock { $0[kind] } }

    func names(of kind: String) async -> Names {
        if let names = knownNames(of: kind) { return names }
        let running = await backend.runningKinds()
        return known.withLock { known in
            for runtime in running {
                known[runtime.name] = Names(
                    isRunning: true, commands: runtime.commands, queries: runtime.queries,
                    code: runtime.entity)
            }
            return known[kind] ?? Names(code: BuiltInKinds.named(kind))
        }
    }

    /// As `names(of:)`, after that has been called for the kind.
    func routedNames(of kind: String) -> Names { knownNames(of: kind) ?? Names(code: BuiltInKinds.named(kind)) }
}
