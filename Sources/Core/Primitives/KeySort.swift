/// Who has made an idempotency key, which decides how long a shard remembers it.
package enum KeySort: String, CaseIterable, Sendable {
    /// By the caller, who may repeat it days later.
    case chosen
    /// At random, by a client, a proxy or a node, for the retries of one call. It begins with `GeneratedKey.mark`.
    case generated

    @inline(__always)
    package init(of key: [UInt8]) {
        var mark = GeneratedKey.mark
        self = mark.withUTF8 { key.starts(with: $0) } ? .generated : .chosen
    }
}

/// One value for each sort of key.
package struct BySort<Value> {
    package var chosen: Value
    package var generated: Value

    package init(_ value: (KeySort) -> Value) {
        chosen = value(.chosen)
        generated = value(.generated)
    }

    package subscript(sort: KeySort) -> Value {
        _read { if sort == .chosen { yield chosen } else { yield generated } }
        _modify { if sort == .chosen { yield &chosen } else { yield &generated } }
    }
}

extension BySort: Sendable where Value: Sendable {}
extension BySort: Equatable where Value: Equatable {}

/// The format of a generated key: `auto~SECONDS-RANDOM`. Only its holder reads the time, and never a node.
package enum GeneratedKey {
    /// Part of the journal's format: never change it.
    package static var mark: String { "auto~" }
    /// How long a shard remembers such a key at least.
    package static let lifetime = Span.seconds(600)

    /// - Parameter time: zero for a key that nobody else will retry with.
    package static func make(at time: WallTime = .zero) -> String {
        let random = hexadecimal(UInt64.random(in: .min ... .max)) + hexadecimal(UInt64.random(in: .min ... .max))
        return "\(mark)\(time.milliseconds / 1_000)-\(random.prefix(20))"
    }

    /// How long a shard is sure to remember a generated key; nil for any other. Zero for one without a time.
    package static func timeLeft(of key: [UInt8], at now: WallTime) -> Span? {
        guard KeySort(of: key) == .generated else { return nil }
        let digits = key.dropFirst(mark.utf8.count).prefix { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
        guard let seconds = UInt32(String(decoding: digits, as: UTF8.self)) else { return .zero }
        let age = max(0, now.milliseconds - Int64(seconds) * 1_000)
        return .milliseconds(max(0, lifetime.milliseconds - age))
    }
}
