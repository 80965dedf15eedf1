internal import AsyncHTTPClient
internal import Crypto
public import Foundation
internal import HoldfastJSON
public import HoldfastNode
internal import NIOCore
internal import NIOHTTP1

/// Sends an HTTP POST as an effect, signed according to the Standard Webhooks specification
/// (https://www.standardwebhooks.com).
///
/// ```swift
/// let receipts = Webhook(url: "https://example.org/receipts", secret: "whsec_…")
/// effects.handle(SendReceipt.self) { receipt, run in try await receipts.post(receipt, for: run) }
/// ```
/// `webhook-id` is the effect's key: the same in every attempt, and unique, so that the receiver can detect
/// repetitions. An answer has 15 seconds; redirects are not followed.
///
/// | the answer | the effect |
/// | --- | --- |
/// | 2xx | is done |
/// | 410 Gone | waits for an operator; if the entity gave a `failed` command, that follows instead |
/// | any other, with `Retry-After` | is retried after that time, a day at most |
/// | any other, or none | is retried after a delay that doubles from a second to five minutes |
public struct Webhook: Sendable {
    private let url: String
    private let key: [UInt8]?
    private let isKeyMalformed: Bool

    /// - Parameter secret: `whsec_` and base64; nil to send requests unsigned.
    public init(url: String, secret: String? = nil) {
        self.url = url
        let text = secret.map { $0.hasPrefix("whsec_") ? String($0.dropFirst(6)) : $0 }
        key = text.flatMap { Data(base64Encoded: $0) }.map(Array.init)
        isKeyMalformed = secret != nil && key == nil
    }

    /// Posts `body` as JSON in the form that events have: a `Date` is ISO 8601, a `Decimal` is text.
    /// - Throws: ``WebhookRefusal``, `EffectFailure`, or what the connection fails with.
    public func post(_ body: some Encodable & Sendable, for run: EffectCall) async throws {
        // Retried, as the next start of the program may have the right secret.
        guard !isKeyMalformed else { throw MalformedSecret() }
        let payload = try Self.payload(of: body)
        var request = HTTPClientRequest(url: url)
        request.method = .POST
        request.headers.add(name: "content-type", value: "application/json")
        // Common firewall rules refuse requests without one.
        request.headers.add(name: "user-agent", value: "Holdfast")
        request.headers.add(name: "webhook-id", value: run.key)
        let time = String(Int64(Date().timeIntervalSince1970))
        request.headers.add(name: "webhook-timestamp", value: time)
        if let key {
            request.headers.add(
                name: "webhook-signature", value: Self.signature(of: payload, id: run.key, time: time, key))
        }
        request.body = .bytes(ByteBuffer(bytes: payload))
        let response = try await Self.client.execute(request, timeout: .seconds(15))
        try Self.check(Int(response.status.code), retryAfter: response.headers.first(name: "retry-after"), at: Date())
    }

    static func payload(of body: some Encodable) throws(EffectFailure) -> [UInt8] {
        do { return try JSON.encode(body) } catch {
            throw .givenUp("the webhook's body has no JSON: \(error)")
        }
    }

    static func signature(of payload: [UInt8], id: String, time: String, _ key: [UInt8]) -> String {
        let code = HMAC<SHA256>.authenticationCode(
            for: Data("\(id).\(time).".utf8) + payload, using: SymmetricKey(data: key))
        return "v1," + Data(code).base64EncodedString()
    }

    static func check(_ status: Int, retryAfter: String?, at now: Date) throws {
        switch status {
        case 200..<300: return
        case 410: throw EffectFailure.givenUp("the receiver responded with 410 Gone")
        default:
            if let pause = retryAfter.flatMap({ Self.pause($0, at: now) }) { throw EffectFailure.later(pause) }
            throw WebhookRefusal(status: status)
        }
    }

    /// Reads `Retry-After`, a number of seconds or a date in one of HTTP's three forms (RFC 9110, §5.6.7), as a second to
    /// a day. Nil for anything else.
    private static func pause(_ text: String, at now: Date) -> Duration? {
        let longest: Int64 = 86_400
        if !text.isEmpty, text.utf8.allSatisfy({ (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }) {
            return .seconds(min(max(Int64(text) ?? longest, 1), longest))
        }
        let formatter = DateFormatter()
        formatter.locale = Locale(identifier: "en_US_POSIX")
        formatter.timeZone = TimeZone(secondsFromGMT: 0)
        for form in ["EEE, dd MMM yyyy HH:mm:ss 'GMT'", "EEEE, dd-MMM-yy HH:mm:ss 'GMT'", "EEE MMM d HH:mm:ss yyyy"] {
            formatter.dateFormat = form
            guard let date = formatter.date(from: text) else { continue }
            return .seconds(min(max(date.timeIntervalSince(now).rounded(.up), 1), Double(longest)))
        }
        return nil
    }

    /// Shared, and never shut down.
    private static let client: HTTPClient = {
        var configuration = HTTPClient.Configuration()
        configuration.redirectConfiguration = .disallow
        return HTTPClient(eventLoopGroupProvider: .singleton, configuration: configuration)
    }()
}

/// A webhook's receiver answered with an error. The effect is repeated, unless its handler decides otherwise:
///
/// ```swift
/// do { try await receipts.post(receipt, for: run) } catch let refusal as WebhookRefusal where refusal.status == 422 {
///     throw EffectFailure.givenUp("the receiver does not know the order")
/// }
/// ```
public struct WebhookRefusal: Error, Hashable, Sendable, CustomStringConvertible {
    /// The answer's HTTP status.
    public var status: Int

    public var description: String { "the receiver responded with \(status)" }
}

private struct MalformedSecret: Error, CustomStringConvertible {
    let description = "the webhook's secret is not whsec_ and base64: start the program with the receiver's"
}

extension WebhookRefusal: LocalizedError {
    /// The same as `description`.
    public var errorDescription: String? { description }
}
