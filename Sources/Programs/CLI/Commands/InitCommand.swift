import ArgumentParser
import Foundation
import HoldfastOperations
import HoldfastProcesses
import HoldfastStarter

struct InitCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "init",
        abstract: "Make a package with an entity of your own, its tests, and what runs it.",
        discussion: """
            The package is a program with the commands of this one, for its own entities. tools/try in it builds it and runs three nodes with a \
            dashboard; `swift test` runs its tests, also under kill -9.
            """)

    @Argument(help: "What the program is called, and the folder to make: letters, digits, - and _.")
    var name: String

    @Option(
        help: ArgumentHelp(
            "Where the package finds Holdfast: a checkout, or the URL of a repository, whose main branch is used. Default: the checkout that this program was built in.",
            valueName: "path|url"),
        completion: .directory)
    var holdfast: String?

    @OptionGroup var output: OutputOptions

    func run() throws {
        let source = try source()
        let starter: Starter
        do throws(Starter.BadName) { starter = try Starter(name: name, holdfast: source) } catch {
            throw CommandFailure.usage(error.description)
        }
        try Self.write(starter, to: name)
        output.show(
            Made(folder: name, files: starter.files.map(\.path)),
            text: "\(name): created a package with an entity in Sources/App/Stock.swift and its tests",
            "Build it and run three nodes: cd \(name) && tools/try")
    }

    /// Creates the folder completely or not at all.
    static func write(_ starter: Starter, to path: String) throws {
        if let content = try? FileManager.default.contentsOfDirectory(atPath: path), !content.isEmpty {
            throw CommandFailure.usage(
                "the folder \(path) is there and not empty: nothing was written. Choose another name, or empty it")
        }
        try NewFolder(path, for: "package").fill { folder in
            for file in starter.files { try write(file, in: folder.draft) }
            chmod(folder.draft, 0o777 & ~mask)
            try folder.moveIntoPlace()
        }
    }

    private static func write(_ file: Starter.File, in folder: String) throws(CommandFailure) {
        let path = folder + "/" + file.path
        try DurableFile.makeFolder(DurableFile.parent(of: path), otherwise: "Name another place.")
        try DurableFile.write(Array(file.text.utf8), to: path)
        chmod(path, (file.isExecutable ? 0o777 : 0o666) & ~mask)
    }

    /// The user's usual permissions, as a package is not secret like a journal.
    private static let mask: mode_t = {
        let mask = umask(0o077)
        umask(mask)
        return mask
    }()

    private struct Made: Encodable {
        var folder: String
        var files: [String]
    }

    private func source() throws(CommandFailure) -> Starter.Source {
        guard let holdfast else {
            guard let checkout = Self.checkout(above: ownExecutable()) else {
                throw .usage(
                    "--holdfast is missing: name a checkout of Holdfast, or the URL of its repository. This program was not built in one"
                )
            }
            return .checkout(checkout)
        }
        // A repository's address, as `git clone` recognizes it: https://…, ssh://…, git@host:path.
        if holdfast.contains("://") || holdfast.contains(/^[^\/]+@[^\/]+:/) { return .repository(url: holdfast) }
        let path = URL(fileURLWithPath: holdfast).standardizedFileURL.path
        guard Self.isCheckout(path) else {
            throw .usage(
                "--holdfast \(holdfast) is no checkout of Holdfast: there is no Package.swift with its products")
        }
        return .checkout(path)
    }

    private static func checkout(above path: String) -> String? {
        var folder = URL(fileURLWithPath: path).deletingLastPathComponent().path
        while folder != "/" {
            if isCheckout(folder) { return folder }
            folder = URL(fileURLWithPath: folder).deletingLastPathComponent().path
        }
        return nil
    }

    private static func isCheckout(_ path: String) -> Bool {
        let manifest = try? WholeFile.read(path + "/Package.swift", bytesMax: 1 << 20)
        return manifest.map { String(decoding: $0, as: UTF8.self).contains("name: \"HoldfastCommands\"") } ?? false
    }
}
