import Foundation
import HoldfastNode
import HoldfastOperationSupport
import HoldfastPrimitives
import HoldfastProcesses

/// What is wrong at one place of a file.
struct FileFlaw: Error, Hashable, CustomStringConvertible {
    var line: Int
    /// `column 2 (by)`
    var place: String?
    var reason: String
    /// Whether the rest of the file cannot be read.
    var isFinal = false

    var description: String { "line \(line)\(place.map { ", " + $0 } ?? ""): \(reason)" }
}

/// The lines of a text in UTF-8, or in UTF-16 with a byte order mark, as UTF-8. A line ends with LF, CRLF or CR. In a
/// JSON array, each element is a line.
///
/// Bytes that are not valid UTF-8 are passed on, so that the caller can name their column.
struct TextLines {
    /// The number of the last line; the first is 1.
    private(set) var number = 0
    private(set) var bytesRead: Int64 = 0
    /// The bytes of UTF-8 up to the end of the last line.
    private(set) var offset: Int64 = 0
    /// False if the text stops within the last line that was read.
    private(set) var hasLineEnd = true
    private(set) var hasByteOrderMark = false

    private let source: () throws -> [UInt8]
    private var encoding: Encoding?
    /// Read, but not decoded yet.
    private var raw: [UInt8] = []
    /// Decoded, but too short to show whether it is an array.
    private var beginning: [UInt8] = []
    private var text: [UInt8] = []
    private var start = 0
    private var isAtEnd = false
    /// Nil until the text has shown it.
    private(set) var isArray: Bool?
    private var array = JSONArrayLines()
    /// Why the text ends too early.
    private var endFlaw: String?

    private enum Encoding { case utf8, utf16Little, utf16Big }

    static let lineBytesMax = Limits.payloadBytesMax
    static let byteOrderMark: [UInt8] = [0xEF, 0xBB, 0xBF]

    /// - Parameter source: gives the next bytes, and none at the end.
    init(source: @escaping () throws -> [UInt8]) { self.source = source }

    init(file: Int32, name: String) {
        self.init {
            var bytes = [UInt8](repeating: 0, count: 64 << 10)
            while true {
                let count = read(file, &bytes, bytes.count)
                if count >= 0 { return Array(bytes[..<count]) }
                guard errno == EINTR else {
                    throw OperationFailure.noSuchThing("\(name) cannot be read: \(errorText())")
                }
            }
        }
    }

    /// Nil at the end.
    mutating func next() throws -> [UInt8]? {
        var length = 0
        while true {
            let end = lineEnd(from: start + length)
            length = end - start
            guard length <= Self.lineBytesMax else {
                throw FileFlaw(
                    line: number + 1, reason: "it is longer than \(grouped(Self.lineBytesMax)) bytes", isFinal: true)
            }
            // The byte after a CR decides whether it is a CRLF.
            guard end + 1 < text.count || isAtEnd else {
                try fill()
                continue
            }
            if end == text.count, let reason = endFlaw.take() {
                throw FileFlaw(line: number + 1, reason: reason, isFinal: true)
            }
            return start < text.count ? take(through: end) : nil
        }
    }

    private func lineEnd(from position: Int) -> Int {
        text.withUnsafeBufferPointer { text in
            var end = position
            while end < text.count, text[end] != .lineFeed, text[end] != .carriageReturn { end += 1 }
            return end
        }
    }

    private mutating func take(through end: Int) -> [UInt8] {
        var line = Array(text[start..<end])
        let isPair = end + 1 < text.count && text[end] == .carriageReturn && text[end + 1] == .lineFeed
        let next = min(end + (isPair ? 2 : 1), text.count)
        offset += Int64(next - start)
        start = next
        number += 1
        hasLineEnd = end < text.count
        if number == 1 { hasByteOrderMark = line.starts(with: Self.byteOrderMark) }
        // Files that were joined have one in the middle.
        while line.starts(with: Self.byteOrderMark) { line.removeFirst(Self.byteOrderMark.count) }
        return line
    }

    private mutating func fill() throws {
        text.removeFirst(start)
        start = 0
        let bytes = try source()
        bytesRead += Int64(bytes.count)
        isAtEnd = bytes.isEmpty
        raw += bytes
        if encoding == nil, raw.count >= 4 || isAtEnd { encoding = try Self.encoding(of: raw) }
        guard let encoding else { return }
        var decoded = exchange(&beginning, with: []) + (encoding == .utf8 ? exchange(&raw, with: []) : decodeUTF16())
        isArray = isArray ?? JSONArrayLines.isArray(decoded)
        if isArray == nil, !isAtEnd, decoded.count <= Self.lineBytesMax {
            beginning = decoded
            return
        }
        isArray = isArray ?? false
        if isArray == true { decoded = array.lines(from: decoded) }
        if isAtEnd, !array.isClosed { endFlaw = endFlaw ?? "the JSON array is not closed, so the file may be cut off" }
        text += decoded
    }

    private static func encoding(of bytes: [UInt8]) throws(FileFlaw) -> Encoding {
        let others: [([UInt8], String)] = [
            ([0x50, 0x4B, 3, 4], "a spreadsheet or a zip archive; save it as CSV"),
            ([0xD0, 0xCF, 0x11, 0xE0], "a spreadsheet; save it as CSV"),
            ([0x1F, 0x8B], "compressed; pipe it through `gunzip` and give - as the file"),
            ([0xFF, 0xFE, 0, 0], "in UTF-32; save it as UTF-8"), ([0, 0, 0xFE, 0xFF], "in UTF-32; save it as UTF-8"),
        ]
        if let (_, form) = others.first(where: { bytes.starts(with: $0.0) }) {
            throw FileFlaw(line: 1, reason: "the file is \(form)", isFinal: true)
        }
        if bytes.starts(with: [0xFF, 0xFE]) { return .utf16Little }
        if bytes.starts(with: [0xFE, 0xFF]) { return .utf16Big }
        guard !bytes.prefix(2).contains(0) else {
            throw FileFlaw(
                line: 1, reason: "the file may be in UTF-16 without a byte order mark; save it as UTF-8", isFinal: true)
        }
        return .utf8
    }

    private mutating func decodeUTF16() -> [UInt8] {
        let high = encoding == .utf16Big ? 0 : 1
        var units = stride(from: 0, to: raw.count - 1, by: 2).map {
            UInt16(raw[$0 + high]) << 8 | UInt16(raw[$0 + 1 - high])
        }
        // The second half of a pair may come with the next bytes.
        if !isAtEnd, units.last.map(UTF16.isLeadSurrogate) == true { units.removeLast() }
        raw.removeFirst(2 * units.count)
        var decoded: [UInt8] = []
        let isInvalid = transcode(units.makeIterator(), from: UTF16.self, to: UTF8.self, stoppingOnError: true) {
            decoded.append($0)
        }
        if isInvalid || (isAtEnd && !raw.isEmpty) {
            (isAtEnd, endFlaw) = (true, "it is not valid UTF-16; save the file as UTF-8")
        }
        return decoded
    }
}

extension UInt8 {
    static let lineFeed = UInt8(ascii: "\n")
    static let carriageReturn = UInt8(ascii: "\r")
    static let quote = UInt8(ascii: "\"")

    var lowercased: UInt8 { self &- UInt8(ascii: "A") < 26 ? self | 0x20 : self }
    var isDigit: Bool { self &- UInt8(ascii: "0") < 10 }
}

extension [UInt8] {
    /// Without spaces, tabs and no-break spaces at either end.
    var trimmed: [UInt8] {
        var rest = self[...]
        while let first = rest.first {
            guard first == 0x20 || first == 0x09 || rest.starts(with: Self.noBreakSpace) else { break }
            rest.removeFirst(first < 0x80 ? 1 : 2)
        }
        while let last = rest.last {
            guard last == 0x20 || last == 0x09 || (last == 0xA0 && rest.dropLast().last == 0xC2) else { break }
            rest.removeLast(last < 0x80 ? 1 : 2)
        }
        return rest.count == count ? self : Array(rest)
    }

    private static let noBreakSpace: [UInt8] = [0xC2, 0xA0]

    /// For a message: in quotation marks, and shortened.
    var shown: String {
        let text = String(decoding: prefix(256), as: UTF8.self)
        return "“\(Printable.text(String(text.prefix(60))))\(text.count > 60 ? "…" : "")”"
    }
}
