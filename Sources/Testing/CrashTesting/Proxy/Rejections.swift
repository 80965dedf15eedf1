import HoldfastJSON

/// The responses with a 4xx status, counted by error code. A refusal (422) is an entity's decision, and is left out.
struct Rejections: Sendable {
    struct Group: Encodable, Sendable {
        var status: Int
        var code: String
        var count = 0
        /// The first request that got this response.
        var example: Example

        var summary: String { "\(count) × \(status) \(code)" }

        var isRoutine: Bool { Rejections.routine.contains(status) }
    }

    struct Example: Encodable, Sendable {
        var sentAt: String
        var request: String
        var key: String?
        var message: String

        var text: String { "\(RunClock.timeOfDay(in: sentAt)) \(request)" + (key.map { ", key \($0)" } ?? "") }
    }

    /// Correct services also get these: for a missing entity, a trimmed position, or a changed revision.
    static let routine = [404, 410, 412]

    /// Bounded by the number of a node's error codes.
    private var byCode: [String: Group] = [:]

    /// The most frequent first.
    var groups: [Group] { byCode.values.sorted { ($1.count, $0.code) < ($0.count, $1.code) } }

    /// Counts each rejected item of a batch. A request that is rejected as a whole counts once.
    mutating func note(_ ending: HTTPProxy.Ending, of request: ProxiedRequest, sentAt: @autoclosure () -> String) {
        guard let status = ending.status else { return }
        let route = "\(request.message.method) \(request.message.path)"
        func count(_ status: Int, body: JSONValue?, request: String, key: String?) {
            let error = body?["error"]
            let code = error?["code"]?.string ?? "without a code"
            let example = Example(
                sentAt: sentAt(), request: request, key: key, message: error?["message"]?.string ?? "")
            byCode["\(status) \(code)", default: Group(status: status, code: code, example: example)].count += 1
        }
        if Self.isRejection(status) {
            let key = request.message["idempotency-key"]
            return count(status, body: try? JSONValue.parse(ending.body), request: route, key: key)
        }
        let items = (ending.results ?? [:]).filter { Self.isRejection($0.value.status) }
        for (position, result) in items.sorted(by: { $0.key < $1.key }) {
            let command = request.commands[position]
            let name = command.map { "\($0.name) on \($0.kind) \(quoted($0.id))" } ?? "item \(position)"
            let item = try? JSONValue.parse(result.text ?? [])
            count(result.status, body: item?["body"], request: "\(route), \(name)", key: command?.key)
        }
    }

    private static func isRejection(_ status: Int) -> Bool { (400..<500).contains(status) && status != 422 }
}
