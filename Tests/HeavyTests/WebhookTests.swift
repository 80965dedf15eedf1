import Foundation
import Holdfast
import NIOCore
import TestSupport
import Testing

@testable import HoldfastNode
@testable import HoldfastWebhooks

@Suite(.queued) struct WebhookTests {
    private struct Invoice: Codable {
        var issued: Date
        var amount: Decimal
        var proof: Data
        var share = 0.5
    }

    @Test func `a body has dates, decimals and bytes as events have them`() throws {
        let invoice = Invoice(
            issued: Date(timeIntervalSince1970: 1_772_366_400), amount: Decimal(string: "19.99")!,
            proof: Data([0, 255]))
        #expect(
            String(decoding: try Webhook.payload(of: invoice), as: UTF8.self)
                == #"{"issued":"2026-03-01T12:00:00.000Z","amount":"19.99","proof":"AP8=","share":0.5}"#)
        #expect(throws: EffectFailure.self) { try Webhook.payload(of: [Double.nan]) }
    }

    /// Sunday, 6 November 1994, 08:49:30 in Greenwich.
    private static let now = Date(timeIntervalSince1970: 784_111_770)

    private func end(_ status: Int, _ retryAfter: String? = nil) -> (any Error)? {
        do { try Webhook.check(status, retryAfter: retryAfter, at: Self.now) } catch { return error }
        return nil
    }

    @Test func `a receiver that requires a User-Agent takes the request`() async throws {
        try await LoopbackServer.run { connection in
            try await connection.executeThenClose { input, output in
                var request = ""
                for try await bytes in input {
                    request += String(buffer: bytes)
                    if request.hasSuffix("\r\n\r\n[1]") { break }
                }
                let status = request.contains("\r\nuser-agent: Holdfast\r\n") ? "204 No Content" : "403 Forbidden"
                try await output.write(ByteBuffer(string: "HTTP/1.1 \(status)\r\nContent-Length: 0\r\n\r\n"))
            }
        } during: { port in
            try await Webhook(url: "http://127.0.0.1:\(port)/")
                .post([1], for: EffectCall(key: "k", entity: "a"))
        }
    }

    @Test func `2xx is done, 410 is final, and everything else is tried again`() {
        for status in [200, 202, 204] { #expect(end(status) == nil) }
        guard case .givenUp? = end(410) as? EffectFailure else {
            Issue.record("410: \(String(describing: end(410)))")
            return
        }
        for status in [301, 307, 400, 401, 403, 404, 408, 422, 425, 429, 500, 502, 503, 599] {
            #expect(end(status) as? WebhookRefusal == WebhookRefusal(status: status))
        }
    }

    @Test(arguments: [
        ("2", 2), ("0", 1), ("86401", 86_400), ("99999999999999999999", 86_400),
        ("Sun, 06 Nov 1994 08:49:37 GMT", 7), ("Sunday, 06-Nov-94 08:49:37 GMT", 7), ("Sun Nov  6 08:49:37 1994", 7),
        ("Sat, 05 Nov 1994 08:49:37 GMT", 1), ("Sun, 06 Nov 2094 08:49:37 GMT", 86_400),
    ])
    func `Retry-After is respected, as seconds or as a date`(text: String, seconds: Int) {
        for status in [429, 503, 404] {
            #expect(end(status, text) as? EffectFailure == .later(.seconds(seconds)), "\(status)")
        }
    }

    @Test(arguments: ["", "-5", "soon", "1.5", "٣"]) func `an unreadable Retry-After is ignored`(text: String) {
        #expect(end(503, text) as? WebhookRefusal == WebhookRefusal(status: 503))
    }
}
