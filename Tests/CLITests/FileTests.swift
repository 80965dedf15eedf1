import Dispatch
import Foundation
import HoldfastGateway
import HoldfastNode
import HoldfastOperations
import Synchronization
import TestSupport
import Testing

@testable import HoldfastCLI

@Suite(.queued) struct FileTests {
    private func inFolder(_ body: (String) throws -> Void) throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("files-\(UUID().uuidString)").path
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(atPath: folder) }
        try body(folder)
    }

    private func names(_ folder: String) throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: folder).sorted()
    }
    private func text(_ path: String) throws -> String { try String(contentsOfFile: path, encoding: .utf8) }
    private func write(_ text: String, _ path: String) throws {
        try Data(text.utf8).write(to: URL(fileURLWithPath: path))
    }
    private func mode(_ path: String) throws -> Int? {
        try FileManager.default.attributesOfItem(atPath: path)[.posixPermissions] as? Int
    }

    // MARK: Changes

    @Test func `concurrent changes to the token file are all kept`() throws {
        try inFolder { folder in
            let file = TokenFile(path: folder + "/tokens.json")
            for number in 0..<10 { try file.change(allowsMissing: true) { $0.add("old\(number)") } }
            let failures = Mutex<[String]>([])
            DispatchQueue.concurrentPerform(iterations: 30) { number in
                do {
                    try file.change { (tokens) throws(CommandFailure) in
                        if number < 20 {
                            tokens.add("new\(number)")
                        } else {
                            _ = tokens.revoke(name: "old\(number - 20)")
                        }
                    }
                } catch {
                    failures.withLock { $0.append("\(error)") }
                }
            }
            #expect(failures.withLock { $0 } == [])
            #expect(Set(try file.read().tokens.map(\.name)) == Set((0..<20).map { "new\($0)" }))
            #expect(try names(folder) == ["tokens.json"])
        }
    }

    @Test func `a wait for a folder's lock is reported, and has no deadline`() throws {
        try inFolder { folder in
            let other = open(folder, O_RDONLY | O_DIRECTORY)
            defer { close(other) }
            try #require(flock(other, LOCK_EX | LOCK_NB) == 0)
            var messages: [String] = []
            func report(_ text: String) {
                messages.append(text)
                flock(other, LOCK_UN)
            }
            #expect(
                try FileLock.holding(folder, quietTime: .zero, report: report) { () throws(CommandFailure) in
                    messages.count
                }
                    == 1)
            #expect(messages.first?.contains(folder) == true)
        }
    }

    @Test func `a folder that cannot be made is reported with the system's reason`() throws {
        try inFolder { folder in
            try write("", folder + "/file")
            #expect {
                try DurableFile.makeFolder(folder + "/file/inner", otherwise: "Name another one.")
            } throws: { error in
                let failure = error as? CommandFailure
                return failure?.kind == .journal
                    && failure?.message.contains("Not a directory. Nothing was made. Name another one.") == true
            }
        }
    }

    @Test func `a file keeps its link, its mode and its neighbours when it is replaced`() throws {
        try inFolder { folder in
            try FileManager.default.createDirectory(atPath: folder + "/real", withIntermediateDirectories: true)
            try write("old", folder + "/real/tokens.json")
            try FileManager.default.setAttributes(
                [.posixPermissions: 0o640], ofItemAtPath: folder + "/real/tokens.json")
            try FileManager.default.createSymbolicLink(
                atPath: folder + "/second", withDestinationPath: "real/tokens.json")
            try FileManager.default.createSymbolicLink(
                atPath: folder + "/first", withDestinationPath: folder + "/second")
            try AtomicFile.replace(Array("new".utf8), at: folder + "/first", mode: 0o600)
            #expect(try text(folder + "/real/tokens.json") == "new")
            #expect(try mode(folder + "/real/tokens.json") == 0o640)
            #expect(try names(folder) == ["first", "real", "second"] && names(folder + "/real") == ["tokens.json"])
            #expect(try FileManager.default.destinationOfSymbolicLink(atPath: folder + "/first") == folder + "/second")

            // A link to a missing file creates that file.
            try FileManager.default.createSymbolicLink(atPath: folder + "/third", withDestinationPath: "real/new.json")
            try AtomicFile.replace([0x7B], at: folder + "/third", mode: 0o600)
            #expect(try text(folder + "/real/new.json") == "{" && mode(folder + "/real/new.json") == 0o600)
            try FileManager.default.createSymbolicLink(atPath: folder + "/round", withDestinationPath: "round")
            #expect(throws: CommandFailure.self) { try AtomicFile.replace([0x7B], at: folder + "/round", mode: 0o600) }
        }
    }

    @Test func `drafts of commands that were killed are deleted, other files are not`() throws {
        try inFolder { folder in
            let path = folder + "/tokens.json"
            let ours = [
                "tokens.json." + DraftName.make(for: "new")
            ]
            let others = ["tokens.json.bak", "tokens.json.old.new", "other.json.1.new", "tokens.json.new-1-2"]
            for name in ours + others { try write("", folder + "/" + name) }
            try TokenFile(path: path).change(allowsMissing: true) { $0.add("a") }
            #expect(try names(folder) == (others + ["tokens.json"]).sorted())
        }
    }

    // MARK: New folders

    @Test func `a draft is created beside its target, or inside it if that exists`() throws {
        try inFolder { folder in
            let new = try NewFolder(folder + "/a/b", for: "restore")
            try write("x", new.draft + "/journal.db")
            try new.moveIntoPlace()
            #expect(try names(folder + "/a") == ["b"] && names(folder + "/a/b") == ["journal.db"])

            try FileManager.default.createDirectory(
                atPath: folder + "/mounted/lost+found", withIntermediateDirectories: true)
            let number =
                try FileManager.default.attributesOfItem(atPath: folder + "/mounted")[.systemFileNumber] as? Int
            let mounted = try NewFolder(folder + "/mounted/", for: "restore")
            #expect(mounted.draft.hasPrefix(folder + "/mounted/."))
            try write("x", mounted.draft + "/journal.db")
            try write("y", mounted.draft + "/lock")
            try mounted.moveIntoPlace()
            #expect(try names(folder + "/mounted") == ["journal.db", "lock", "lost+found"])
            // The same folder, not a new one with its name.
            #expect(
                try FileManager.default.attributesOfItem(atPath: folder + "/mounted")[.systemFileNumber] as? Int
                    == number)

            #expect { try NewFolder(folder + "/mounted", for: "restore") } throws: {
                ($0 as? CommandFailure)?.kind == .usage
            }
            try write("", folder + "/file")
            #expect { try NewFolder(folder + "/file", for: "restore") } throws: {
                ($0 as? CommandFailure)?.kind == .usage
            }
            #expect(try names(folder) == ["a", "file", "mounted"])
        }
    }

    @Test func `a draft of a command that was killed is deleted, one of a command at work is not`() throws {
        try inFolder { folder in
            for (target, prefix) in [("/inside", "/inside/."), ("/beside", "/beside.")] {
                if target == "/inside" {
                    try FileManager.default.createDirectory(atPath: folder + target, withIntermediateDirectories: true)
                }
                let stale = folder + prefix + DraftName.make(for: "restore")
                try FileManager.default.createDirectory(atPath: stale, withIntermediateDirectories: true)
                try write("half of a journal", stale + "/journal.db")
                let new = try NewFolder(folder + target, for: "restore")
                #expect(
                    !FileManager.default.fileExists(atPath: stale) && FileManager.default.fileExists(atPath: new.draft))
                if target == "/inside" {
                    #expect { try NewFolder(folder + target, for: "restore") } throws: {
                        ($0 as? CommandFailure)?.code == "in-use"
                    }
                } else {
                    let second = try NewFolder(folder + target, for: "restore")
                    #expect(FileManager.default.fileExists(atPath: new.draft))
                    second.discard()
                }
                new.discard()
            }
            #expect(try names(folder) == ["inside"] && names(folder + "/inside") == [])
        }
    }

    @Test func `a folder that is not writable is found before the work`() async {
        await #expect(processExitsWith: .success) {
            // Root may write everywhere.
            if geteuid() == 0 { try #require(setuid(65_534) == 0) }
            let folder = "/tmp/holdfast-closed-\(UUID().uuidString)"
            try #require(mkdir(folder, 0o500) == 0)
            defer { rmdir(folder) }
            #expect { try NewFolder(folder + "/new", for: "restore") } throws: {
                ($0 as? CommandFailure)?.kind == .journal
            }
        }
    }

    // MARK: Text

    @Test(arguments: [
        ("plain é 漢", "plain é 漢"), ("a\u{1B}[31mb", "a\\u001b[31mb"), ("a\u{9B}31m", "a\\u009b31m"),
        ("a\r\nb\tc", "a\\u000d\\u000ab\\u0009c"),
        ("\u{7F}\u{0}", "\\u007f\\u0000"), ("a\u{202E}b\u{2066}", "a\\u202eb\\u2066"), ("a\u{2028}b", "a\\u2028b"),
    ])
    func `control characters are printed as escapes`(text: String, shown: String) {
        #expect(Printable.text(text) == shown)
        var table = TextTable(("NAME", .left), ("N", .right))
        table.add(text, "1")
        #expect(table.lines.count == 2 && table.lines[1].hasPrefix(shown))
    }

    @Test func `line breaks and tabs are kept in the program's own text`() {
        #expect(Printable.text("a\n\tb\u{1B}", keepsLines: true) == "a\n\tb\\u001b")
    }

    @Test(arguments: [
        ("1000", 1_000), ("1e3", 1_000), ("10.0", 10), ("-5", -5), ("+5", 5), ("007", 7), ("-1.5e1", -15),
        ("\(Int.max)", Int.max), ("\(Int.min)", Int.min),
    ])
    func `whole numbers may have a sign, leading zeros or an exponent`(text: String, value: Int) {
        #expect(WholeNumber.parse(text, as: Int.self) == value)
    }

    @Test(arguments: [
        "", "-", "1.5", "1e-1", "1e19", "9223372036854775808", "0x10", " 5", "5 ", "5\n", "1_000", "１", "ten", "--5",
        "+-5", "1e", "[1]", "NaN",
    ])
    func `text that is not a whole number is refused`(text: String) {
        #expect(WholeNumber.parse(text, as: Int.self) == nil)
    }
}

extension AccessTokens {
    fileprivate mutating func add(_ name: String) { #expect(create(name: name, role: .read, created: "") != nil) }
}
