import ArgumentParser
import Foundation
import HoldfastOperations
import HoldfastProcesses
import HoldfastStarter

struct InitCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "init",
        abstract: "Create a package with an example entity and its tests.",
        discussion: """
            The package builds a binary that runs your entities and has Holdfast's commands. Its script \
            `./tools/try` runs three nodes with a dashboard, and `./tools/swift test` runs its tests, including a \
            crash test.
            """)

    @Argument(help: "The name of the binary and its directory: letters, digits, - and _.")
    var name: String

    @Option(
        help: ArgumentHelp(
            """
            Where the new package gets Holdfast from: a local checkout, or the main branch of a Git repository. \
            The default is the checkout in which this binary was built.
            """,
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
        guard Paths.entries(in: path).isEmpty else {
            throw CommandFailure.usage(
                "the directory \(path) is not empty: nothing was written. Choose another name, or empty it")
        }
        try NewFolder(path, for: "package").fill { folder in
            for file in starter.files { try write(file, in: folder.draft) }
            chmod(folder.draft, 0o777 & ~mask)
            try folder.moveIntoPlace()
        }
    }

    private static func write(_ file: Starter.File, in folder: String) throws(CommandFailure) {
        let path = folder + "/" + file.path
        try DurableFile.makeFolder(DurableFile.parent(of: path), otherwise: "Name another directory.")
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
            let folder = URL(fileURLWithPath: ownExecutable()).deletingLastPathComponent()
            guard let checkout = Paths.nearest(from: folder, where: Self.isCheckout) else {
                throw .usage(
                    "--holdfast is missing: name a checkout of Holdfast, or the URL of its repository. This "
                        + "program was not built in one")
            }
            return .checkout(checkout)
        }
        // A repository's address, as `git clone` recognizes it: https://…, ssh://…, git@host:path.
        if holdfast.contains("://") || holdfast.contains(/^[^\/]+@[^\/]+:/) { return .repository(url: holdfast) }
        let path = URL(fileURLWithPath: holdfast).standardizedFileURL.path
        guard Self.isCheckout(path) else {
            throw .usage(
                "there is no checkout of Holdfast at \(holdfast): it has no Package.swift with Holdfast's products")
        }
        return .checkout(path)
    }

    private static func isCheckout(_ path: String) -> Bool {
        let manifest = try? WholeFile.read(path + "/Package.swift", bytesMax: 1 << 20)
        return manifest.map { String(decoding: $0, as: UTF8.self).contains("name: \"HoldfastCommands\"") } ?? false
    }
}
