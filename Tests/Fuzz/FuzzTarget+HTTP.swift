import HoldfastPrimitives
import NIOCore

@testable import HoldfastGateway

/// A connection's requests must not depend on how the network splits their bytes. Otherwise an attacker could make a
/// proxy and the node read different requests.
extension FuzzTarget {
    func http(_ bytes: [UInt8]) throws {
        guard let first = bytes.first else { throw MalformedBytes("no bytes") }
        let rest = Array(bytes.dropFirst())
        let whole = read(rest, inPiecesOf: max(1, rest.count))
        let pieces = read(rest, inPiecesOf: Int(first) + 1)
        guard whole == pieces else { throw Ambiguous(description: "\(whole) in one piece, \(pieces) in pieces") }
        guard whole.last == "." else { throw MalformedBytes("not whole: \(whole)") }
    }

    private func read(_ bytes: [UInt8], inPiecesOf size: Int) -> [String] {
        var parser = RequestParser(bytesMax: 256, fieldsMax: 8, bodyBytesMax: 256)
        var (parts, body) = ([String](), [UInt8]())
        var input = ByteBuffer()
        for start in stride(from: 0, to: bytes.count, by: size) {
            input.writeBytes(bytes[start..<min(bytes.count, start + size)])
            do throws(GatewayError) {
                while let part = try parser.next(&input) {
                    switch part {
                    case .head(let head):
                        parts.append("\(head.method) \(head.target) \(head.fields.hashValue) \(head.authority ?? "")")
                        parts.append("\(head.length) \(head.isHTTP10) \(head.keepsAlive) \(head.expectsContinue)")
                    case .body(let piece): body += piece
                    case .end:
                        parts += ["\(body)", "."]
                        body = []
                    }
                }
            } catch {
                // The split may decide which of several errors is found first, and what happens to an incomplete body.
                return parts + ["refused"]
            }
        }
        return parts + (input.readableBytes > 0 ? ["more"] : [])
    }

    static var httpRequests: [[UInt8]] {
        let fields = "Host: a\r\nContent-Type: application/json\r\n"
        return [
            "\u{4}GET /v1/entities/counter/a%2Fb?revision=1 HTTP/1.1\r\n\(fields)\r\n",
            "\u{6}POST http://h/v1/x HTTP/1.1\r\n\(fields)Content-Length: 8\r\nExpect: 100-continue\r\n\r\n{\"by\":7}",
            "\u{2}POST /x HTTP/1.1\r\n\(fields)Transfer-Encoding: chunked\r\n\r\n3;a=b\r\n{\"b\r\n05\r\ny\":7}\r\n0\r\nX: y\r\n\r\n",
        ].map { Array($0.utf8) }
    }
}
