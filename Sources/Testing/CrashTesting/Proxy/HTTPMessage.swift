import Foundation

/// A request or an answer, as far as the proxy must understand it. The node judges whether it is valid.
struct HTTPMessage {
    var startLine: String
    /// Names are in lower case.
    var fields: [(name: String, value: String)] = []
    var body: [UInt8] = []

    subscript(name: String) -> String? { fields.first { $0.name == name }?.value }

    var method: Substring { startLine.prefix { $0 != " " } }
    var target: Substring { startLine.drop { $0 != " " }.dropFirst().prefix { $0 != " " } }
    var path: Substring { target.prefix { $0 != "?" } }
    /// Of an answer, whose second word it is.
    var status: Int { Int(target) ?? 0 }

    /// Clients ask for a node's health while a call waits. These answers would hide how long it has waited.
    var isProbe: Bool { ["/readyz", "/healthz", "/metrics"].contains(path) }

    /// The message with another body.
    func bytes(body: [UInt8]) -> [UInt8] {
        let kept = fields.filter { $0.name != "content-length" && $0.name != "transfer-encoding" }
        let lines = [startLine] + kept.map { "\($0.name.capitalized): \($0.value)" } + ["Content-Length: \(body.count)"]
        return Array((lines.joined(separator: "\r\n") + "\r\n\r\n").utf8) + body
    }
}

/// Divides one direction of a connection into messages, and keeps their bytes so that they can be passed on unchanged.
struct HTTPReader {
    enum Stop: Error { case ended, unreadable }
    /// Waits for more bytes; nil at the end of the connection.
    typealias Source = () -> [UInt8]?

    /// A longer message is unreadable.
    private let bytesMax: Int
    private var buffer: [UInt8] = []
    private var position = 0

    init(bytesMax: Int) { self.bytesMax = bytesMax }

    mutating func head(from source: Source) throws(Stop) -> HTTPMessage {
        var message = HTTPMessage(startLine: "")
        while message.startLine.isEmpty { message.startLine = try line(from: source) }
        while case let line = try line(from: source), !line.isEmpty {
            guard let colon = line.firstIndex(of: ":") else { throw .unreadable }
            let value = line[colon...].dropFirst().trimmingCharacters(in: .whitespaces)
            message.fields.append((line[..<colon].lowercased(), value))
        }
        return message
    }

    mutating func body(after head: HTTPMessage, from source: Source) throws(Stop) -> [UInt8] {
        guard head["transfer-encoding"] != nil else {
            return try bytes(Int(head["content-length"] ?? "0"), from: source)
        }
        var body: [UInt8] = []
        while case let size = Int(try line(from: source).prefix { $0.isHexDigit }, radix: 16), size != 0 {
            body += try bytes(size, from: source)
            _ = try line(from: source)
        }
        while try !line(from: source).isEmpty {}
        return body
    }

    /// Removes the bytes of what has been read.
    mutating func takeMessage() -> [UInt8] {
        let message = Array(buffer[..<position])
        buffer.removeFirst(position)
        position = 0
        return message
    }

    /// Removes all bytes that have arrived.
    mutating func takeAll() -> [UInt8] {
        position = buffer.count
        return takeMessage()
    }

    private mutating func line(from source: Source) throws(Stop) -> String {
        var end = position
        while end == buffer.count || buffer[end] != 0x0A {
            if end < buffer.count { end += 1 } else { try fill(from: source) }
        }
        let line = buffer[position..<end]
        position = end + 1
        return String(decoding: line.last == 0x0D ? line.dropLast() : line, as: UTF8.self)
    }

    private mutating func bytes(_ count: Int?, from source: Source) throws(Stop) -> [UInt8] {
        guard let count, (0...bytesMax).contains(count) else { throw .unreadable }
        while buffer.count - position < count { try fill(from: source) }
        position += count
        return Array(buffer[(position - count)..<position])
    }

    private mutating func fill(from source: Source) throws(Stop) {
        guard buffer.count <= bytesMax else { throw .unreadable }
        guard let more = source() else { throw .ended }
        buffer += more
    }
}
