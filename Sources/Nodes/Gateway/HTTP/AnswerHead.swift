internal import Foundation
internal import HTTPTypes
internal import HoldfastPrimitives
internal import NIOCore
internal import Synchronization

/// A response's head, and how its body ends (RFC 9112 §4, §6).
struct AnswerHead {
    enum Framing: Equatable {
        case length(Int)
        /// A body of unknown length.
        case chunks
        /// The same for HTTP/1.0, which has no chunked encoding.
        case untilClose
        /// The answer to HEAD if the body's length is unknown.
        case none
    }

    /// The bytes with which every response begins.
    static var start: StaticString { "HTTP/1.1 " }

    var framing: Framing
    var date: String
    /// The line with the Connection field; empty if the client's version implies it.
    var connection: StaticString

    /// Writes the head of a response, and the bytes that follow it.
    func write(_ answer: borrowing Answer, followedBy body: [UInt8], to buffer: inout ByteBuffer) {
        let code = answer.status.code
        let status = code == 200 ? "200 OK" : "\(code) \(answer.status.reasonPhrase)"
        // The fixed text below has less than 128 bytes with a length and with `connection`.
        let count = 128 + status.utf8.count + answer.headFields.byteCountMax + date.utf8.count + body.count
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: count) { memory in
            var cursor = ByteCursor(memory)
            cursor.write(Self.start)
            cursor.write(string: status)
            cursor.write("\r\n")
            answer.headFields.write(to: &cursor)
            cursor.write("Date: ")
            cursor.write(string: date)
            switch framing {
            // A 204 has no Content-Length, and a 304 has no body (RFC 9110 §8.6).
            case .length where code == 204 || code == 304: break
            case .length(let length):
                cursor.write("\r\nContent-Length: ")
                cursor.write(number: UInt64(length))
            case .chunks: cursor.write("\r\nTransfer-Encoding: chunked")
            case .untilClose, .none: break
            }
            cursor.write("\r\n")
            cursor.write(connection)
            cursor.write("\r\n")
            body.withUnsafeBytes { cursor.write($0) }
            return cursor.count
        }
    }
}

extension ByteBuffer {
    /// One chunk of a body (§7.1).
    static func chunk(_ bytes: [UInt8]) -> ByteBuffer {
        var buffer = ByteBuffer(string: String(bytes.count, radix: 16) + "\r\n")
        buffer.writeBytes(bytes)
        buffer.writeString("\r\n")
        return buffer
    }

    static var lastChunk: ByteBuffer { ByteBuffer(string: "0\r\n\r\n") }
}

/// The text of the Date field, updated once a second.
final class DateField: Sendable {
    private let current = Mutex(DateField.now)

    var text: String { current.withLock { $0 } }

    func tick() {
        let now = Self.now
        current.withLock { $0 = now }
    }

    private static var now: String { Timestamp.http(seconds: Int64(Date().timeIntervalSince1970)) }
}

extension Timestamp {
    /// `Sun, 06 Nov 1994 08:49:37 GMT` (RFC 9110 §5.6.7).
    static func http(seconds: Int64) -> String {
        let (days, second) = CalendarTime.floored(seconds, by: 86_400)
        let (year, month, day) = CalendarTime.date(daysSince1970: days)
        // 1 January 1970 was a Thursday.
        let weekday = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"][
            Int(CalendarTime.floored(days, by: 7).remainder)]
        let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]
        func two(_ number: Int64) -> String { CalendarTime.padded(number, 2) }
        return "\(weekday), \(two(day)) \(months[Int(month) - 1]) \(CalendarTime.padded(year, 4)) "
            + "\(two(second / 3_600)):\(two(second / 60 % 60)):\(two(second % 60)) GMT"
    }
}
