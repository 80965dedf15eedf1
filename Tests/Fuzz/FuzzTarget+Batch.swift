import HoldfastJSON
import HoldfastPrimitives

@testable import HoldfastGateway

/// The gateway reads a batch without building its JSON value. It must find the requests that a full parser finds, or a
/// proxy that checks them would allow other ones than those that run.
extension FuzzTarget {
    func batch(_ bytes: [UInt8]) throws {
        let items = try Batch.items(in: bytes)
        // The full parser refuses more, such as numbers beyond Double, which are left to the command that gets them.
        let requests = try JSONValue.parse(bytes)["requests"]?.array
        guard let requests, requests.count == items.count else {
            throw Ambiguous(description: "\(items.count) requests in \(String(decoding: bytes, as: UTF8.self))")
        }
        for case (.success(let item), let request) in zip(items, requests) {
            let found: [String: JSONValue?] = [
                "kind": .string(item.subject.kind), "id": .string(String(decoding: item.subject.id, as: UTF8.self)),
                item.isCommand ? "command" : "query": item.isLookup ? JSONValue.null : .string(item.name),
                item.isLookup ? "outcomeOf" : "key": item.key.map(JSONValue.string),
                "payload": try? JSONValue.parse(item.payload),
            ]
            guard found.allSatisfy({ $1 ?? .null == request[$0] ?? .null }),
                (item.revision == nil) == (request["ifRevision"] ?? .null == .null)
            else { throw Ambiguous(description: "\(request) is read as \(item)") }
        }
        for item in items { _ = try item.get() }
    }

    static var batches: [[UInt8]] {
        [
            #"{"requests":[]}"#, #"{"requests":[{"kind":"c","id":"a","outcomeOf":"k"}]}"#,
            #"{"requests":[{"kind":"c","id":"\u00e9\"","command":"add","payload":{"by":[1,"}"]},"key":"k","ifRevision":3}]}"#,
            #"{ "requests": [{"query":"q", "id":"a", "kind":"c"}, {"kind":"c","id":"b","command":"x","key":null}] }"#,
        ].map { Array($0.utf8) }
    }
}
