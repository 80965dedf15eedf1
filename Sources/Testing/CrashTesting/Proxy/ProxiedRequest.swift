import Foundation
import HoldfastJSON
import HoldfastLedger

/// A command that passes the proxy. Attempts under the same key are equal.
struct ProxiedCommand: Hashable, Sendable {
    var kind: String
    var id: String
    var name: String
    var key: String?
    /// Whether it is a part of an atomic request, whose key it has.
    var isAtomic = false
    /// Whether it counts an attempt against a rate limit, and so is meant to count again when a call is retried.
    var countsAttempts = false

    /// Names the IDs that begin with the same word, such as `order:17` and `order:18`, or with no word. An ID that is
    /// only a word has no relatives.
    static func family(of id: String) -> String {
        let word = id.prefix(while: \.isLetter)
        guard word != id else { return id }
        let separator = id.dropFirst(word.count).first.flatMap { $0.isNumber ? nil : $0 }
        return (separator.map { word + [$0] } ?? "") + "…"
    }
}

extension ProxiedCommand {
    /// A rate limit is a counter with a maximum and an expiry, whose command has no key of the call: it has none at
    /// all, or a random one as the clients generate it.
    fileprivate init(kind: String, id: String, name: String, key: String?, payload: JSONValue?, isAtomic: Bool = false)
    {
        let isLimit = kind == "counter" && payload?["max"]?.integer != nil && payload?["expiresIn"]?.integer != nil
        let isKeyRandom = key.map { $0.filter { $0 != "-" } }.map { $0.count == 32 && $0.allSatisfy(\.isHexDigit) }
        self.init(
            kind: kind, id: id, name: name, key: key, isAtomic: isAtomic,
            countsAttempts: isLimit && isKeyRandom != false)
    }
}

/// The commands in an HTTP request, and how faults change the request and its answer.
///
/// Commands, faults and results are by their position in the batch. A single command has position 0.
/// An atomic request is never split: a fault of any of its commands fails the whole request.
struct ProxiedRequest {
    /// What a node has answered to one command.
    struct Result {
        var status: Int
        var isReplayed = false
        /// The item in a batch's answer.
        var text: [UInt8]?

        var isCommitted: Bool { status == 200 || status == 202 }
    }

    let message: HTTPMessage
    /// Whether the command of `--serve` has sent it.
    var isOfServer = false
    private(set) var commands: [Int: ProxiedCommand] = [:]
    /// Names what it reads from a leader; nil if it is no such read.
    private(set) var read: Substring?
    /// Nil unless it is a batch.
    private var items: [[UInt8]]?

    /// A node refuses a longer batch, and must not get it with an item less.
    private static let itemsMax = 1_000

    /// - Parameter queries: their names by kind, as a query by POST looks like a command.
    init(_ message: HTTPMessage, queries: [String: [String]]) {
        self.message = message
        let path = message.path.split(separator: "/").map { $0.removingPercentEncoding ?? String($0) }
        if message.method == "POST", path == ["v1", "batch"] {
            guard let texts = Self.elements("requests", in: message.body), texts.count <= Self.itemsMax else { return }
            items = texts
            for (position, text) in texts.enumerated() {
                commands[position] = try? JSON.read(text) { item in
                    try ProxiedCommand(
                        kind: item.member("kind").string(), id: item.member("id").string(),
                        name: item.member("command").string(), key: item.optionalMember("key")?.string(),
                        payload: (try? JSONValue.parse(text))?["payload"])
                }
            }
        } else if message.method == "POST", path == ["v1", "atomic"] {
            parseAtomic(queries: queries)
        } else if path.starts(with: ["v1", "entities"]), path.count >= 4 {
            if message.method == "DELETE" {
                commands[0] = ProxiedCommand(kind: path[2], id: path[3], name: "erase", key: key(of: "erase", []))
            } else if message.method == "POST", path.count == 5, queries[path[2]]?.contains(path[4]) != true {
                let payload = try? JSONValue.parse(message.body)
                commands[0] = ProxiedCommand(
                    kind: path[2], id: path[3], name: path[4], key: key(of: path[4], [payload]), payload: payload)
            } else if ["GET", "POST"].contains(message.method), !message.target.contains("consistency=local") {
                read = message.path
            }
        }
    }

    /// Orders the commands by id, as a retry may list them in another order.
    private mutating func parseAtomic(queries: [String: [String]]) {
        guard let body = try? JSONValue.parse(message.body), let kind = body["kind"]?.string,
            let items = body["commands"]?.array
        else { return }
        let payloads = items.map { $0["payload"] }
        let parts = items.compactMap { item -> ProxiedCommand? in
            guard let id = item["id"]?.string, let name = item["command"]?.string ?? item["query"]?.string else {
                return nil
            }
            return ProxiedCommand(
                kind: kind, id: id, name: name, key: key(of: name, payloads), payload: item["payload"], isAtomic: true)
        }.sorted { $0.id < $1.id }
        guard parts.count == items.count, !parts.isEmpty else { return }
        for (position, command) in parts.filter({ queries[kind]?.contains($0.name) != true }).enumerated() {
            commands[position] = command
        }
        if commands.isEmpty { read = Substring(([kind] + parts.map(\.id)).joined(separator: "\n")) }
    }

    /// The key under which a node stores a command that is not in a batch.
    /// - Parameter payloads: of all commands in the request.
    private func key(of command: String, _ payloads: [JSONValue?]) -> String? {
        let isAttempt = payloads.contains { $0?["hold"]?.string.flatMap(Ledger.call(ofHold:)) != nil }
        let own = message["idempotency-key"]
        return command == "settle" && (isAttempt || own == nil) ? message["settlement-key"] ?? own : own
    }

    var isRead: Bool { read != nil }
    var isBatch: Bool { items != nil }

    /// The batch without the commands that must not reach the node; nil if the request stays as it is.
    func forwarded(under faults: [Int: AnswerFault]) -> [UInt8]? {
        guard let items, faults.values.contains(where: { !$0.followsCommit }) else { return nil }
        return message.bytes(body: Self.list("requests", positions(under: faults).map { items[$0] }))
    }

    /// The results of what was forwarded. If a batch has failed as a whole, each has its status.
    func results(in answer: HTTPMessage, under faults: [Int: AnswerFault]) -> [Int: Result] {
        let whole = Result(status: answer.status, isReplayed: answer["idempotent-replayed"] != nil)
        guard isBatch else { return commands.mapValues { _ in whole } }
        let positions = positions(under: faults)
        let results = Self.elements("results", in: answer.body)?.map { text in
            let result = try? JSON.read(text) { item in
                try Result(
                    status: item.member("status").int(), isReplayed: item.optionalMember("replayed") != nil, text: text)
            }
            return result ?? whole
        }
        return Dictionary(uniqueKeysWithValues: zip(positions, results ?? positions.map { _ in whole }))
    }

    /// A batch's answer with the errors of these faults; nil if it stays as it is.
    func batchAnswer(_ answer: HTTPMessage, _ results: [Int: Result], under faults: [Int: AnswerFault]) -> [UInt8]? {
        guard let items, answer.status == 200, !faults.isEmpty else { return nil }
        let texts = items.indices.compactMap { position -> [UInt8]? in
            guard let status = faults[position]?.status else { return results[position]?.text }
            let item: JSONValue = ["status": JSONValue(status), "body": error(status, at: position)]
            return item.serialized()
        }
        return answer.bytes(body: Self.list("results", texts))
    }

    /// The answer 503 or 504 to a single request, in a node's form. It ends the connection.
    func errorAnswer(_ status: Int) -> [UInt8] {
        var head = HTTPMessage(
            startLine: "HTTP/1.1 \(status) \(status == 503 ? "Service Unavailable" : "Gateway Timeout")",
            fields: [("content-type", "application/json"), ("connection", "close")])
        if status == 503 { head.fields.append(("retry-after", "1")) }
        return head.bytes(body: error(status, at: 0).serialized())
    }

    private func error(_ status: Int, at position: Int) -> JSONValue {
        let meaning = status == 503 ? "nothing happened" : "the command may have taken effect"
        return [
            "error": [
                "code": .string(status == 503 ? "unavailable" : "outcome-unknown"),
                "message": .string("the crash test has failed this attempt; \(meaning)"),
                "requestID": .string(commands[position]?.key ?? "crash-test"),
            ]
        ]
    }

    private func positions(under faults: [Int: AnswerFault]) -> [Int] {
        (items ?? []).indices.filter { faults[$0]?.followsCommit ?? true }
    }

    private static func elements(_ name: String, in body: [UInt8]) -> [[UInt8]]? {
        try? JSON.read(body, isWhole: true) { json in
            var texts: [[UInt8]] = []
            try json.member(name).forEachElement { texts.append($0.text().bytes) }
            return texts
        }
    }

    private static func list(_ name: String, _ elements: [[UInt8]]) -> [UInt8] {
        var json = Array("{\"\(name)\":[".utf8)
        json += elements.joined(separator: ",".utf8)
        return json + "]}".utf8
    }
}
