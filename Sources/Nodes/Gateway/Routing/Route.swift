internal import HTTPTypes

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
        case fixed
        /// A parameter of an application's route.
        case parameter

        init(_ text: Substring) {
            self =
                ["{kind}": .kind, "{id}": .id, "{name}": .name, "{command}": .command, "{query}": .query][text]
                ?? .fixed
        }
    }

    /// An operation, and the last segment of its own path.
    private struct Entry {
        let operation: HTTPOperation
        let lastSegment: Segment
        /// The text of that segment, if it is fixed.
        let name: String?
    }

    let path: String
    let isOfApplication: Bool
    fileprivate let segments: [Segment]
    /// The names of an application's parameters, in their order.
    fileprivate let parameterNames: [String]
    /// The path with a wildcard for each segment that is not fixed. No wildcard is valid UTF-8.
    private let pattern: [UInt8]
    private let entries: [Entry]

    /// An empty id is malformed, not an unknown path.
    private static let anySegment: UInt8 = 0xFE
    private static let nonemptySegment: UInt8 = 0xFF

    private convenience init(_ path: String, _ operations: [HTTPOperation]) {
        let entries = operations.map { operation in
            let last = operation.path.split(separator: "/").last ?? ""
            return Entry(
                operation: operation, lastSegment: Segment(last), name: Segment(last) == .fixed ? String(last) : nil)
        }
        self.init(path, entries, isOfApplication: false, segment: Segment.init)
    }

    convenience init(ofApplication path: String, _ operations: [HTTPOperation]) {
        let entries = operations.map { Entry(operation: $0, lastSegment: .name, name: nil) }
        self.init(path, entries, isOfApplication: true) { $0.parameterName == nil ? .fixed : .parameter }
    }

    private init(_ path: String, _ entries: [Entry], isOfApplication: Bool, segment: (Substring) -> Segment) {
        self.path = path
        self.entries = entries
        self.isOfApplication = isOfApplication
        let texts = path.split(separator: "/", omittingEmptySubsequences: false)
        segments = texts.map(segment)
        parameterNames = isOfApplication ? texts.compactMap(\.parameterName) : []
        let parts = zip(texts, segments).map { text, segment in
            segment == .fixed ? Array(text.utf8) : [segment == .id ? Self.anySegment : Self.nonemptySegment]
        }
        pattern = Array(parts.joined(separator: [UInt8(ascii: "/")]))
    }

    fileprivate static func matching(_ path: Bytes, or applicationRoutes: [Route]) -> Route? {
        let count = UnsafeBufferPointer(rebasing: path).reduce(1) { $0 &+ ($1 == UInt8(ascii: "/") ? 1 : 0) }
        if count < bySegmentCount.count, let route = bySegmentCount[count].first(where: { $0.matches(path) }) {
            return route
        }
        return applicationRoutes.first { $0.matches(path) }
    }

    private func matches(_ path: Bytes) -> Bool {
        var position = path.startIndex
        for byte in pattern {
            if byte < Self.anySegment {
                guard position < path.endIndex, path[position] == byte else { return false }
                position += 1
            } else {
                let end = path[position...].position(of: UInt8(ascii: "/")) ?? path.endIndex
                guard end > position || byte == Self.anySegment else { return false }
                position = end
            }
        }
        return position == path.endIndex
    }

    /// The operations for an entity's command or query `name`; all of them if the path has no name.
    ///
    /// A name that this node's program does not know may be either: the shard's owner decides.
    func operations(named name: String, _ names: KindNames.Names) -> [HTTPOperation] {
        let role = names.role(of: name)
        return entries.filter { applies($0, to: name, role, names) }.map(\.operation)
    }

    /// The first of those that has this method.
    func operation(_ method: HTTPRequest.Method, named name: String, _ names: KindNames.Names) -> HTTPOperation? {
        let role = names.role(of: name)
        for index in entries.indices where applies(entries[index], to: name, role, names) {
            if entries[index].operation.method == method { return entries[index].operation }
        }
        return nil
    }

    @inline(__always)
    private func applies(_ entry: Entry, to name: String, _ role: KindNames.Role, _ names: KindNames.Names) -> Bool {
        var isFixed: Bool { entries.contains { $0.name == name } }
        return switch entry.lastSegment {
        case .command: role.isCommand || !role.isQuery && !(isFixed && names.isRunning)
        case .query: role.isQuery || !role.isCommand && entry.operation.method == .get && !isFixed
        default: name.isEmpty || entry.name == name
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
        let segment = self[..<(position(of: UInt8(ascii: "/")) ?? endIndex)]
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
final class RequestTarget: Sendable {
    struct QueryItem: Sendable {
        var name: String
        var value: String
    }

    let route: Route
    /// `kind`, `id` and `name` are empty if the path has no such segment.
    let kind: String
    let id: [UInt8]
    let name: String
    /// Of an application's route, by name.
    let parameters: [String: String]
    let query: [QueryItem]

    var hasID: Bool { route.segments.contains(.id) }

    /// Parses the request target of RFC 9112 §3.2.
    /// - Throws: 404 for an unknown path, 400 for one that cannot be decoded.
    static func parse(_ target: [UInt8], or applicationRoutes: [Route] = []) throws(GatewayError) -> RequestTarget {
        let path = target.first == UInt8(ascii: "/") ? target : path(of: String(decoding: target, as: UTF8.self))
        return try path.withBytes { (bytes) throws(GatewayError) in try RequestTarget(bytes, or: applicationRoutes) }
    }

    /// Servers must also accept the absolute form.
    private static func path(of text: String) -> [UInt8] {
        var text = text[...]
        if let scheme = text.firstRange(of: "://") { text = text[scheme.upperBound...].drop { $0 != "/" && $0 != "?" } }
        if text.isEmpty || text.utf8.first == UInt8(ascii: "?") { text = "/" + text }
        return Array(text.utf8)
    }

    private init(_ bytes: Bytes, or applicationRoutes: [Route]) throws(GatewayError) {
        var path = bytes[..<(bytes.position(of: UInt8(ascii: "?")) ?? bytes.endIndex)]
        let items = bytes[path.endIndex...].dropFirst()
        guard let route = Route.matching(path, or: applicationRoutes) else {
            let path = String(decoding: path, as: UTF8.self)
            throw GatewayError(
                .notFound, "not-found",
                "there is nothing at \(path.prefix(200)). An entity's path has its kind and ID, as in GET "
                    + "/v1/entities/counter/hits/balance or POST /v1/entities/counter/hits/add; /openapi.json lists all paths"
            )
        }
        var (kind, id, name) = ("", [UInt8](), "")
        var parameters = [String: String]()
        var names = route.parameterNames[...]
        for segment in route.segments {
            let part = path.takeSegment()
            switch segment {
            case .kind: kind = try Self.decodedText(part, "the kind")
            case .id: id = try Self.decoded(part, "the entity id") ?? part.array
            case .name, .command, .query: name = try Self.decodedText(part, "the command")
            case .parameter:
                let parameter = names.popFirst() ?? ""
                parameters[parameter] = try Self.decodedText(part, parameter)
            case .fixed: break
            }
        }
        query = items.isEmpty ? [] : try Self.items(items)
        (self.route, self.kind, self.id, self.name, self.parameters) = (route, kind, id, name, parameters)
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
        guard let decoded = bytes.map({ $0.withBytes(String.init(utf8:)) }) ?? String(utf8: text) else {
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
        if text.classes.contains(.literal) { return nil }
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
