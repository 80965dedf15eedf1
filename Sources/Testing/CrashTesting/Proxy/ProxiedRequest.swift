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
    /// Whether it is meant to take effect again when a call is retried: it has a window, as a rate limit does, or it
    /// reserves or releases a hold.
    var countsAttempts = false
}

extension ProxiedCommand {
    fileprivate init(kind: String, id: String, name: String, key: String?, payload: JSONValue?, isAtomic: Bool = false)
    {
        let hasWindow = ["expiresIn", "per"].contains { payload?[$0]?.isNull == false }
        let isHold = kind == Ledger.kind && ["reserve", "release"].contains(name)
        self.init(kind: kind, id: id, name: name, key: key, isAtomic: isAtomic, countsAttempts: hasWindow || isHold)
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
        /// The response's body, or the item in that of a batch.
        var text: [UInt8]?

        var isCommitted: Bool { status == 200 || status == 202 }
        /// The log entries that its receipts name.
        var indexes: [Int64] { Receipts.find(in: text ?? []).map(\.index) }
    }

    /// What a retry has in common with the first attempt, even if its key differs. Commands that share it are *like*
    /// each other.
    struct Likeness: Hashable {
        fileprivate var command: ProxiedCommand
        fileprivate var isOfServer: Bool
        /// The ID and payload of the command, or of all in its atomic request.
        fileprivate var parts: [[JSONValue]]
    }

    let message: HTTPMessage
    /// Whether the command of `--serve` has sent it.
    var isOfServer = false
    private(set) var commands: [Int: ProxiedCommand] = [:]
    private(set) var payloads: [Int: JSONValue] = [:]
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
                let payload = (try? JSONValue.parse(text))?["payload"]
                payloads[position] = payload
                commands[position] = try? JSON.read(text) { item in
                    try ProxiedCommand(
                        kind: item.member("kind").string(), id: item.member("id").string(),
                        name: item.member("command").string(), key: item.optionalMember("key")?.string(),
                        payload: payload)
                }
            }
        } else if message.method == "POST", path == ["v1", "atomic"] {
            parseAtomic(queries: queries)
        } else if path.starts(with: ["v1", "entities"]), path.count >= 4 {
            if message.method == "DELETE" {
                commands[0] = ProxiedCommand(kind: path[2], id: path[3], name: "erase", key: key(of: "erase", []))
            } else if message.method == "POST", path.count == 5, queries[path[2]]?.contains(path[4]) != true {
                let payload = try? JSONValue.parse(message.body)
                payloads[0] = payload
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
        let allPayloads = items.map { $0["payload"] }
        let parts = items.compactMap { item -> (command: ProxiedCommand, payload: JSONValue?)? in
            guard let id = item["id"]?.string, let name = item["command"]?.string ?? item["query"]?.string else {
                return nil
            }
            let payload = item["payload"]
            let key = key(of: name, allPayloads)
            return (ProxiedCommand(kind: kind, id: id, name: name, key: key, payload: payload, isAtomic: true), payload)
        }.sorted { $0.command.id < $1.command.id }
        guard parts.count == items.count, !parts.isEmpty else { return }
        for (position, part) in parts.filter({ queries[kind]?.contains($0.command.name) != true }).enumerated() {
            commands[position] = part.command
            payloads[position] = part.payload
        }
        if commands.isEmpty { read = Substring(([kind] + parts.map(\.command.id)).joined(separator: "\n")) }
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

    /// - Parameter position: that of a command.
    func likeness(at position: Int) -> Likeness {
        var command = commands[position]!
        command.key = nil
        let parts = (command.isAtomic ? commands.keys.sorted() : [position]).map { position -> [JSONValue] in
            let part = commands[position]!
            // Each attempt of a call settles a hold of its own, and its work may cost another amount.
            return [.string(part.id), part.name == "settle" ? .null : payloads[position] ?? .null]
        }
        return Likeness(command: command, isOfServer: isOfServer, parts: parts)
    }

    /// The batch without the commands that must not reach the node; nil if the request stays as it is.
    func forwarded(under faults: [Int: AnswerFault]) -> [UInt8]? {
        guard let items, faults.values.contains(where: { !$0.followsCommit }) else { return nil }
        return message.bytes(body: Self.list("requests", positions(under: faults).map { items[$0] }))
    }

    /// The results of what was forwarded. If a batch has failed as a whole, each has its status.
    func results(in answer: HTTPMessage, under faults: [Int: AnswerFault]) -> [Int: Result] {
        let whole = Result(status: answer.status, isReplayed: answer["idempotent-replayed"] != nil)
        guard isBatch else {
            return commands.mapValues { _ in
                Result(status: whole.status, isReplayed: whole.isReplayed, text: answer.body)
            }
        }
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
