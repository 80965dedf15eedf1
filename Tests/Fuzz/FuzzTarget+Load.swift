import HoldfastEntities
import HoldfastOperations
import HoldfastPrimitives

@testable import HoldfastLoads

/// A file's commands must not depend on how a pipe splits its bytes. Otherwise a second load would not recognize the
/// first, and count its lines again.
extension FuzzTarget {
    private enum Outcome: Equatable {
        case command(LoadLine, meaning: [UInt8], unused: UInt64)
        case flaw(FileFlaw)
    }

    /// A command whose members are known, and one that takes every column.
    private static let loadTargets = Result {
        try [Counter.kind, "unknown"].map {
            try LoadTarget(kind: $0, command: "add", options: .init(), kinds: [Counter.self])
        }
    }

    /// The first byte chooses the command and the size of the pieces.
    func load(_ bytes: [UInt8]) throws {
        guard let first = bytes.first else { throw MalformedBytes("no bytes") }
        let (target, file) = (try Self.loadTargets.get()[Int(first & 1)], bytes.dropFirst())
        let whole = try read(file, as: target, inPiecesOf: file.count)
        let pieces = try read(file, as: target, inPiecesOf: Int(first >> 1) + 1)
        guard whole == pieces else { throw Ambiguous(description: "\(whole) in one piece, \(pieces) in pieces") }
        for case .flaw(let flaw) in whole { throw flaw }
        guard !whole.isEmpty else { throw MalformedBytes("no commands") }
    }

    private func read(_ file: ArraySlice<UInt8>, as target: LoadTarget, inPiecesOf size: Int) throws -> [Outcome] {
        var rest = file
        let lines = TextLines {
            defer { rest = rest.dropFirst(size) }
            return Array(rest.prefix(size))
        }
        var reader: LoadReader
        do { reader = try LoadReader(lines, target: target, keepsSource: true) } catch let flaw as FileFlaw {
            return [.flaw(flaw)]
        }
        var outcomes: [Outcome] = []
        while true {
            do {
                guard let parsed = try reader.next() else { return outcomes }
                outcomes.append(.command(parsed.line, meaning: parsed.meaning, unused: parsed.unused))
            } catch let flaw as FileFlaw {
                outcomes.append(.flaw(flaw))
                if flaw.isFinal { return outcomes }
            }
        }
    }

    static var loadFiles: [[UInt8]] {
        let objects = #"{"id":"a\u00e9","by":1,"key":"k"}"# + "\n" + #"{"id":7,"by":"2","max":null}"#
        let texts = [
            "\u{0}id,by,key\r\na,1,k\r\n\"b,\"\"c\",-2,\r\n", "\u{4}\u{FEFF}May\nID;By;Note\nü;3;\"x\ny\"\n",
            "\u{3}id\tn\tt\ra\t1.50\ttrue\r", "\u{2}" + objects, "\u{5}" + objects,
        ]
        let wide = "\u{FEFF}id,by\n😀,1\n".utf16.flatMap { [UInt8(truncatingIfNeeded: $0), UInt8($0 >> 8)] }
        return texts.map { Array($0.utf8) } + [[0] + wide]
    }
}
