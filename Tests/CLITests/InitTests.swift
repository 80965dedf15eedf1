import ArgumentParser
import Foundation
import HoldfastOperations
import HoldfastStarter
import TestSupport
import Testing

@testable import HoldfastCLI

/// `holdfast init`. tools/system/starter builds and runs what it writes.
@Suite(.queued) struct InitTests {
    @Test(arguments: ["shop", "My-Shop_2", "a"]) func `names that suit a program, a package and a folder are accepted`(
        _ name: String
    ) throws {
        let starter = try Starter(name: name, holdfast: .checkout("/src/holdfast"))
        let texts = Dictionary(uniqueKeysWithValues: starter.files.map { ($0.path, $0.text) })
        for (path, text) in texts {
            #expect(text.firstMatch(of: /\{(name|holdfast|identity|copies|contexts)\}/) == nil, "\(path)")
        }
        #expect(try #require(texts["Package.swift"]).contains(".executable(name: \"\(name)\", targets: [\"App\"])"))
        #expect(try #require(texts["Package.swift"]).contains(#".package(path: "/src/holdfast", "#))
        #expect(
            try #require(texts["Sources/App/Program.swift"]).contains(
                "HoldfastProgram(name: \"\(name)\", kinds: [Stock.self])"))
        #expect(try #require(texts["Tests/AppTests/StockTests.swift"]).contains("@testable import App"))
    }

    @Test(arguments: [
        "", "2shop", "my shop", "../shop", "shop/", ".", "-x", "café", "Holdfast", "holdfast-examples", "src",
        String(repeating: "a", count: 65),
    ])
    func `a name that a program, a package or a folder cannot have is refused`(_ name: String) {
        #expect(throws: Starter.BadName.self) { try Starter(name: name, holdfast: .checkout("/home/src")) }
    }

    @Test func `an application's image runs as Holdfast's own does`() throws {
        func lastStage(_ dockerfile: String) -> [Substring]? {
            dockerfile.split(separator: "\nFROM ").last?.split(separator: "\n").filter { !$0.hasPrefix("COPY") }
        }
        let own = URL(fileURLWithPath: #filePath).deletingLastPathComponent().path + "/../../deploy/Dockerfile"
        let files = try Starter(name: "shop", holdfast: .checkout("/src/holdfast")).files
        let written = try #require(files.first { $0.path == "Dockerfile" }).text.replacing("shop", with: "holdfast")
        // Only Holdfast's release links the allocator, so an application's image installs and preloads it.
        #expect(written.contains(" libmimalloc2.0 ") && written.contains("\nENV LD_PRELOAD=libmimalloc.so.2\n"))
        let rest = lastStage(written.replacing(" libmimalloc2.0", with: ""))?.filter { !$0.contains("mimalloc") }
        #expect(rest == lastStage(try String(contentsOfFile: own, encoding: .utf8)))
    }

    @Test func `a repository gets the package identity that SwiftPM gives it`() throws {
        for url in ["https://example.org/x/Holdfast.git", "git@example.org:x/holdfast", "ssh://example.org/holdfast/"] {
            #expect(Starter.Source.repository(url: url).identity == "holdfast", "\(url)")
            let files = try Starter(name: "shop", holdfast: .repository(url: url)).files
            #expect(files[0].text.contains("package: \"holdfast\"") && files[0].text.contains(url))
            #expect(!files.contains { $0.text.contains("--from=holdfast") || $0.text.contains("additional_contexts") })
        }
    }

    @Test func `a package is written completely, and never into a folder that is not empty`() throws {
        let folder = FileManager.default.temporaryDirectory.appendingPathComponent("init-\(UUID().uuidString)").path
        defer { try? FileManager.default.removeItem(atPath: folder) }
        let starter = try Starter(name: "shop", holdfast: .checkout("/src/holdfast"))
        try InitCommand.write(starter, to: folder)
        for file in starter.files {
            #expect(try String(contentsOfFile: "\(folder)/\(file.path)", encoding: .utf8) == file.text)
        }
        #expect(
            FileManager.default.isExecutableFile(atPath: folder + "/tools/try")
                && !FileManager.default.isExecutableFile(atPath: folder + "/README.md"))
        #expect { try InitCommand.write(starter, to: folder) } throws: {
            ($0 as? CommandFailure)?.message.contains("not empty") == true
        }
    }

    @Test func `a folder that is not a checkout of Holdfast is refused`() throws {
        let command = try #require(
            try HoldfastCommand.parseAsRoot(["init", "shop", "--holdfast", "/"]) as? InitCommand)
        #expect { try command.run() } throws: { ($0 as? CommandFailure)?.message.contains("no checkout") == true }
    }
}
