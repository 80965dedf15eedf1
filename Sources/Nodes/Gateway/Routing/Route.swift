internal import HTTPTypes
internal import HoldfastEntities
internal import HoldfastShards
internal import Synchronization

/// The operations that share a path. Those below an entity share `…/{id}/{name}`, as only the kind's code can tell
/// commands from queries.
final class Route: Sendable {
    private static let all: [Route] = Dictionary(grouping: HTTPOperation.all) { operation in
        operation.path.firstRange(of: "{id}/").map { operation.path[..<$0.upperBound] + "{name}" } ?? operation.path
    }.sorted { $0.key < $1.key }.map { Route($0.key, $0.value) }
    private static let bySegmentCount: [[Route]] = (0...all.reduce(0) { max($0, $1.segments.count) }).map { count in
        all.filter { $0.segments.count == count }
    }

    fileprivate enum Segment: Equatable {
        case kind, id, name, command, query
        case fixed(String)
        /// A parameter of an application's route.
        case parameter(String)

        init(_ text: Substring) {
            self =
                ["{kind}": .kind, "{id}": .id, "{name}": .name, "{command}": .command, "{query}": .query][text]
                ?? .fixed(String(text))
        }
    }

    let path: String
    let isOfApplication: Bool
    fileprivate let segments: [Segment]
    private let entries: [(operation: HTTPOperation, lastSegment: Segment)]

    private init(_ path: String, _ operations: [HTTPOperation]) {
        self.path = path
        isOfApplication = false
        segments = path.split(separator: "/", omittingEmptySubsequences: false).map(Segment.init)
        entries = operations.map { ($0, Segment($0.path.split(separator: "/").last ?? "")) }
    }

    init(ofApplication path: String, _ operations: [HTTPOperation]) {
        self.path = path
        isOfApplication = true
        segments = path.split(separator: "/", omittingEmptySubsequences: false).map {
            $0.parameterName.map(Segment.parameter) ?? .fixed(String($0))
        }
        entries = operations.map { ($0, .name) }
    }

    fileprivate static func matching(_ path: Bytes, or applicationRoutes: [Route]) -> Route? {
        let count = path.count { $0 == UInt8(ascii: "/") } + 1
        if count < bySegmentCount.count, let route = bySegmentCount[count].first(where: { $0.matches(path) }) {
            return route
        }
        return applicationRoutes.first { $0.segments.count == count && $0.matches(path) }
    }

    /// - Parameter path: has as many segments as this route.
    private func matches(_ path: Bytes) -> Bool {
        var rest = path
        return segments.allSatisfy { segment in
            let part = rest.takeSegment()
            return switch segment {
            case .fixed(let text): text.withBytes { $0.elementsEqual(part) }
            // An empty id is malformed, not an unknown path.
            case .id: true
            default: !part.isEmpty
            }
        }
    }

    /// The operations for an entity's command or query `name`; all of them if the path has no name.
    ///
    /// A name that this node's program does not know may be either: the shard's owner decides.
    func operations(named name: String, _ names: KindNames.Names) -> [HTTPOperation] {
        var found: [HTTPOperation] = []
        forEachOperation(named: name, names) { found.append($0) }
        return found
    }

    /// The one of those that has this method.
    func operation(_ method: HTTPRequest.Method, named name: String, _ names: KindNames.Names) -> HTTPOperation? {
        var found: HTTPOperation?
        forEachOperation(named: name, names) { if found == nil, $0.method == method { found = $0 } }
        return found
    }

    @inline(__always)
    private func forEachOperation(named name: String, _ names: KindNames.Names, _ body: (HTTPOperation) -> Void) {
        let isFixed = entries.contains { $0.lastSegment == .fixed(name) }
        let isCommand = names.commands.contains(name)
        let isQuery = names.queries.contains(name)
        for (operation, segment) in entries {
            let applies =
                switch segment {
                case .command: isCommand || !isQuery && !(isFixed && names.isRunning)
                case .query: isQuery || operation.method == .get && !isCommand && !isFixed
                default: name.isEmpty || segment == .fixed(name)
                }
            if applies { body(operation) }
        }
    }

    /// The operation that needs the lowest role. Who may use it may also learn the path's methods.
    var leastRestricted: HTTPOperation {
        entries.map(\.operation).reduce(entries[0].operation) { ($1.role ?? .read) < ($0.role ?? .read) ? $1 : $0 }
    }
}

extension Bytes {
    /// Removes a path's first segment and the slash behind it.
    fileprivate mutating func takeSegment() -> Bytes {
        let segment = prefix { $0 != UInt8(ascii: "/") }
        self = dropFirst(segment.count + 1)
        return segment
    }
}

extension Substring {
    /// The name in a path's segment `{name}`.
    var parameterName: String? { first == "{" && last == "}" ? String(dropFirst().dropLast()) : nil }
}

extension [HTTPOperation] {
    static let methods: [HTTPRequest.Method] = [.get, .post, .put, .patch, .delete]

    /// Their methods, as the `Allow` field lists them.
    var allowedMethods: String {
        Self.methods.filter { method in contains { $0.method == method } }
            .map { $0 == .get ? "GET, HEAD" : $0.rawValue }.joined(separator: ", ")
    }
}

/// A request's route, and the decoded parts of its path and query.
struct RequestTarget: Sendable {
    struct QueryItem: Sendable {
        var name: String
        var value: String
    }

    let route: Route
    /// `kind`, `id` and `name` are empty if the path has no such segment.
    private(set) var kind = ""
    private(set) var id: [UInt8] = []
    private(set) var name = ""
    /// Of an application's route, by name.
    private(set) var parameters: [String: String] = [:]
    private(set) var query: [QueryItem] = []

    var hasID: Bool { route.segments.contains(.id) }

    /// Parses the request target of RFC 9112 §3.2.
    /// - Throws: 404 for an unknown path, 400 for one that cannot be decoded.
    init(_ text: String, or applicationRoutes: [Route] = []) throws(GatewayError) {
        var text = text
        // The absolute form, which servers must accept.
        if text.utf8.first != UInt8(ascii: "/"), let scheme = text.firstRange(of: "://") {
            text = String(text[scheme.upperBound...].drop { $0 != "/" && $0 != "?" })
        }
        if text.isEmpty || text.utf8.first == UInt8(ascii: "?") { text = "/" + text }
        self = try text.withBytes { (bytes) throws(GatewayError) in try RequestTarget(bytes, or: applicationRoutes) }
    }

    private init(_ bytes: Bytes, or applicationRoutes: [Route]) throws(GatewayError) {
        var path = bytes.prefix { $0 != UInt8(ascii: "?") }
        let items = bytes[path.endIndex...].dropFirst()
        guard let route = Route.matching(path, or: applicationRoutes) else {
            let path = String(decoding: path, as: UTF8.self)
            throw GatewayError(
                .notFound, "not-found", "there is nothing at \(path.prefix(200)); /openapi.json lists what there is")
        }
        self.route = route
        for segment in route.segments {
            let part = path.takeSegment()
            switch segment {
            case .kind: kind = try Self.decodedText(part, "the kind")
            case .id: id = try Self.decoded(part, "the entity id") ?? Array(UnsafeBufferPointer(rebasing: part))
            case .name, .command, .query: name = try Self.decodedText(part, "the command")
            case .parameter(let name): parameters[name] = try Self.decodedText(part, name)
            case .fixed: break
            }
        }
        if !items.isEmpty { query = try Self.items(items) }
    }

    private static func items(_ text: Bytes) throws(GatewayError) -> [QueryItem] {
        var items: [QueryItem] = []
        for part in text.split(separator: UInt8(ascii: "&")) {
            let halves = part.split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
            let name = try decodedText(halves[0], "a query parameter", plus: UInt8(ascii: " "))
            let value =
                halves.count == 2
                ? try decodedText(halves[1], "the query parameter \(name)", plus: UInt8(ascii: " ")) : ""
            guard !items.contains(where: { $0.name == name }) else {
                throw .malformed("the query parameter \(name) is given twice")
            }
            items.append(QueryItem(name: name, value: value))
        }
        return items
    }

    private static func decodedText(_ text: Bytes, _ what: String, plus: UInt8 = UInt8(ascii: "+"))
        throws(GatewayError) -> String
    {
        let bytes = try decoded(text, what, plus: plus)
        guard let decoded = bytes.map({ String(utf8: $0) }) ?? String(utf8: text) else {
            throw .malformed("\(what) is not UTF-8")
        }
        return decoded
    }

    /// Decodes percent-encoding (RFC 3986 §2.1).
    /// - Parameter plus: the meaning of a plus sign. In a query it is a space, as curl, Python's `urlencode` and
    ///   browsers' `URLSearchParams` write it (URL standard, application/x-www-form-urlencoded).
    /// - Returns: nil if there is nothing to decode.
    private static func decoded(_ text: Bytes, _ what: String, plus: UInt8 = UInt8(ascii: "+"))
        throws(GatewayError) -> [UInt8]?
    {
        guard text.contains(where: { $0 == UInt8(ascii: "%") || $0 == UInt8(ascii: "+") }) else { return nil }
        var bytes: [UInt8] = []
        var rest = text
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "%") else {
                bytes.append(byte == UInt8(ascii: "+") ? plus : byte)
                continue
            }
            guard let high = rest.popFirst()?.hexDigit, let low = rest.popFirst()?.hexDigit else {
                throw .malformed("\(what) has a % that two hexadecimal digits do not follow")
            }
            bytes.append(high << 4 | low)
        }
        return bytes
    }
}

/// The commands and queries of the kinds that this process runs, cached so that requests need not wait for the node's
/// event loop.
final class KindNames: Sendable {
    struct Names: Sendable {
        var isRunning = false
        var commands: Set<String> = []
        var queries: Set<String> = []
        /// For what its commands declare. A built-in kind's is known even if this node does not run it.
        var code: (any Entity.Type)?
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
                    isRunning: true, commands: Set(runtime.commands), queries: Set(runtime.queries),
                    code: runtime.entity)
            }
            return known[kind] ?? Names(code: BuiltInKinds.named(kind))
        }
    }

    /// As `names(of:)`, after that has been called for the kind.
    func routedNames(of kind: String) -> Names { knownNames(of: kind) ?? Names(code: BuiltInKinds.named(kind)) }
}
