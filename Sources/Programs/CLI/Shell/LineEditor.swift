import Foundation
import HoldfastOperations

/// Reads lines from a terminal, with editing and history.
struct LineEditor {
    let prompt: String
    let words: [String]
    private(set) var history: [String]
    /// The lines of this run.
    private var added: [String] = []
    private let historyFile: String?

    private static let historyMax = 1_000

    /// - Parameter historyFile: stores the history between runs; nil for none.
    init(prompt: String, words: [String], historyFile: String?) {
        self.prompt = prompt
        self.words = words
        self.historyFile = historyFile
        history = historyFile.map(Self.lines) ?? []
    }

    private static func lines(of file: String) -> [String] {
        let text = (try? String(contentsOfFile: file, encoding: .utf8)) ?? ""
        return text.split(separator: "\n").suffix(historyMax).map(String.init)
    }

    /// Blocks until a line is complete. Empty after Ctrl-C; nil at the end of input.
    mutating func read() -> String? {
        guard let terminal = RawTerminal() else { return nil }
        defer { terminal.restore() }
        var line = EditedLine(history: history, words: words)
        var keys = KeyReader()
        draw(line)
        while let byte = terminal.read() {
            guard let key = keys.feed(byte) else { continue }
            switch line.handle(key) {
            case .editing: draw(line)
            case .clear:
                StandardError.write("\u{1B}[H\u{1B}[2J")
                draw(line)
            case .line(let text):
                StandardError.write("\r\n")
                remember(text)
                return text
            case .cancelled:
                StandardError.write("^C\r\n")
                return ""
            case .end:
                StandardError.write("\r\n")
                return nil
            }
        }
        return nil
    }

    /// Draws the line, scrolled so that the cursor is visible.
    private func draw(_ line: EditedLine) {
        let room = max(10, Terminal.columns - prompt.count - 1)
        let start = max(0, line.cursor - room)
        let shown = line.characters.dropFirst(start).prefix(room)
        var text = "\r" + prompt + String(shown) + "\u{1B}[K\r"
        let column = prompt.count + line.cursor - start
        if column > 0 { text += "\u{1B}[\(column)C" }
        StandardError.write(text)
    }

    private mutating func remember(_ text: String) {
        let line = text.trimmingCharacters(in: .whitespaces)
        guard !line.isEmpty, history.last != line else { return }
        history.append(line)
        added.append(line)
        if history.count > Self.historyMax { history.removeFirst(history.count - Self.historyMax) }
    }

    /// Appends the lines of this run to the history file. Errors are ignored.
    func save() {
        guard let historyFile, !added.isEmpty, let target = try? DurableFile.resolved(historyFile) else { return }
        try? FileLock.holding(DurableFile.parent(of: target)) { () throws(CommandFailure) in
            let lines = (Self.lines(of: target) + added).suffix(Self.historyMax)
            try AtomicFile.replace(Array((lines.joined(separator: "\n") + "\n").utf8), at: target, mode: 0o600)
        }
    }
}

/// A terminal in raw mode: bytes arrive as they are typed, without echo.
private struct RawTerminal {
    private let former: termios

    /// Nil if standard input is not a terminal.
    init?() {
        var settings = termios()
        guard tcgetattr(STDIN_FILENO, &settings) == 0 else { return nil }
        former = settings
        settings.c_lflag &= ~tcflag_t(ICANON | ECHO | ISIG | IEXTEN)
        settings.c_iflag &= ~tcflag_t(IXON | ICRNL)
        guard tcsetattr(STDIN_FILENO, TCSADRAIN, &settings) == 0 else { return nil }
    }

    func restore() {
        var settings = former
        tcsetattr(STDIN_FILENO, TCSADRAIN, &settings)
    }

    /// Nil at the end of input.
    func read() -> UInt8? {
        var byte: UInt8 = 0
        while true {
            let count = Foundation.read(STDIN_FILENO, &byte, 1)
            if count == 1 { return byte }
            if count < 0, errno == EINTR { continue }
            return nil
        }
    }
}

/// A line that is being typed: text, cursor, history. A value without a terminal.
struct EditedLine {
    /// Keyboard input.
    enum Key: Hashable {
        case character(Character)
        case enter, backspace, delete, left, right, home, end, up, down
        /// Ctrl-C, Ctrl-D, Ctrl-K, Ctrl-U, Ctrl-W, Ctrl-L.
        case cancel, endOfInput, killToEnd, killToStart, killWord, clear
        case complete
    }

    enum Action: Hashable {
        /// Still being typed.
        case editing
        case line(String)
        /// Ctrl-C: the line is discarded.
        case cancelled
        /// Ctrl-D on an empty line.
        case end
        case clear
    }

    private(set) var characters: [Character] = []
    /// 0…`characters.count`: the next character is inserted before this one.
    private(set) var cursor = 0
    private let history: [String]
    /// The shown line's index in the history; `history.count` for the new line.
    private var historyIndex: Int
    private var typed = ""
    /// Completions of the first word.
    private let words: [String]

    init(history: [String], words: [String]) {
        self.history = history
        self.words = words
        historyIndex = history.count
    }

    var text: String { String(characters) }

    mutating func handle(_ key: Key) -> Action {
        switch key {
        case .character(let character):
            characters.insert(character, at: cursor)
            cursor += 1
        case .enter: return .line(text)
        case .backspace where cursor > 0:
            cursor -= 1
            characters.remove(at: cursor)
        case .delete where cursor < characters.count: characters.remove(at: cursor)
        case .left: cursor = max(0, cursor - 1)
        case .right: cursor = min(characters.count, cursor + 1)
        case .home: cursor = 0
        case .end: cursor = characters.count
        case .up: recall(historyIndex - 1)
        case .down: recall(historyIndex + 1)
        case .cancel: return .cancelled
        case .endOfInput:
            if characters.isEmpty { return .end }
            return handle(.delete)
        case .killToEnd: characters.removeSubrange(cursor...)
        case .killToStart:
            characters.removeSubrange(..<cursor)
            cursor = 0
        case .killWord: killWord()
        case .clear: return .clear
        case .complete: complete()
        case .backspace, .delete: break
        }
        return .editing
    }

    private mutating func show(_ text: String) {
        characters = Array(text)
        cursor = characters.count
    }

    private mutating func recall(_ wanted: Int) {
        guard (0...history.count).contains(wanted), wanted != historyIndex else { return }
        if historyIndex == history.count { typed = text }
        historyIndex = wanted
        show(wanted == history.count ? typed : history[wanted])
    }

    private mutating func killWord() {
        var start = cursor
        while start > 0, characters[start - 1] == " " { start -= 1 }
        while start > 0, characters[start - 1] != " " { start -= 1 }
        characters.removeSubrange(start..<cursor)
        cursor = start
    }

    private mutating func complete() {
        let typed = String(characters[..<cursor])
        guard !typed.contains(" "), cursor == characters.count else { return }
        let fitting = words.filter { $0.hasPrefix(typed) }
        guard let first = fitting.first else { return }
        let common = fitting.dropFirst().reduce(first) { $0.commonPrefix(with: $1) }
        show(fitting.count == 1 ? first + " " : common)
    }
}

/// Converts a terminal's bytes to keys: UTF-8, control characters, and the escape sequences of common keys.
struct KeyReader {
    private var bytes: [UInt8] = []

    /// The key that ends with this byte; nil if it is incomplete or unknown.
    mutating func feed(_ byte: UInt8) -> EditedLine.Key? {
        bytes.append(byte)
        if bytes[0] == 0x1B { return escape() }
        if byte < 0x20 || byte == 0x7F, bytes.count == 1 {
            bytes = []
            return Self.control(byte)
        }
        if let text = String(validating: bytes, as: UTF8.self), let character = text.first {
            bytes = []
            return .character(character)
        }
        // No UTF-8 character is longer.
        if bytes.count >= 4 { bytes = [] }
        return nil
    }

    private static func control(_ byte: UInt8) -> EditedLine.Key? {
        switch byte {
        case 0x01: .home
        case 0x02: .left
        case 0x03: .cancel
        case 0x04: .endOfInput
        case 0x05: .end
        case 0x06: .right
        case 0x08, 0x7F: .backspace
        case 0x09: .complete
        case 0x0A, 0x0D: .enter
        case 0x0B: .killToEnd
        case 0x0C: .clear
        case 0x0E: .down
        case 0x10: .up
        case 0x15: .killToStart
        case 0x17: .killWord
        default: nil
        }
    }

    /// `ESC [ … letter` or `ESC O letter`. Unknown sequences are skipped.
    private mutating func escape() -> EditedLine.Key? {
        guard bytes.count >= 2 else { return nil }
        guard bytes[1] == UInt8(ascii: "[") || bytes[1] == UInt8(ascii: "O") else {
            bytes = []
            return nil
        }
        guard bytes.count >= 3, let last = bytes.last, last >= 0x40, last <= 0x7E else {
            if bytes.count > 16 { bytes = [] }
            return nil
        }
        let sequence = String(decoding: bytes.dropFirst(2), as: UTF8.self)
        bytes = []
        switch sequence {
        case "A": return .up
        case "B": return .down
        case "C": return .right
        case "D": return .left
        case "H", "1~", "7~": return .home
        case "F", "4~", "8~": return .end
        case "3~": return .delete
        default: return nil
        }
    }
}
