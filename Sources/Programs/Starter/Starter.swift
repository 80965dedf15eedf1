/// The package that `holdfast init` writes: an entity, its tests, and its program.
package struct Starter {
    /// The name of the program, its package and its folder.
    package let name: String
    package let holdfast: Source

    /// Where the package finds Holdfast.
    package enum Source: Hashable, Sendable {
        /// A checkout, by its absolute path.
        case checkout(String)
        case repository(url: String)

        /// What SwiftPM calls the package there: the last part of its location, without `.git`.
        package var identity: String {
            let location =
                switch self {
                case .checkout(let path): path
                case .repository(let url): url
                }
            let last = location.split(whereSeparator: { $0 == "/" || $0 == ":" }).last.map(String.init) ?? location
            return (last.hasSuffix(".git") ? String(last.dropLast(4)) : last).lowercased()
        }
    }

    package struct File {
        package var path: String
        package var text: String
        package var isExecutable = false
    }

    /// Why a name is not valid.
    package struct BadName: Error, CustomStringConvertible { package var description: String }

    /// - Throws: for a name that is not valid for a folder, a program and a package.
    package init(name: String, holdfast: Source) throws(BadName) {
        let letters = name.utf8.first.map { UInt8(ascii: "a")...UInt8(ascii: "z") ~= $0 | 0x20 } ?? false
        guard letters, name.utf8.count <= 64, name.utf8.allSatisfy(Self.isAllowed) else {
            throw BadName(
                description:
                    "“\(name)” cannot be a program's name: it begins with a letter, and has up to 64 letters, digits, - and _ (of ASCII)"
            )
        }
        guard !["holdfast", "holdfast-examples", holdfast.identity].contains(name.lowercased()) else {
            throw BadName(description: "“\(name)” is a name of Holdfast's own; choose another one")
        }
        self.name = name
        self.holdfast = holdfast
    }

    private static func isAllowed(_ byte: UInt8) -> Bool {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"):
            true
        default: byte == UInt8(ascii: "-") || byte == UInt8(ascii: "_")
        }
    }

    package var files: [File] {
        [
            File(path: "Package.swift", text: text(PackageResources.Manifest_txt)),
            File(path: "Sources/App/Program.swift", text: text(PackageResources.Program_swift)),
            File(path: "Sources/App/Stock.swift", text: text(PackageResources.Stock_swift)),
            File(path: "Tests/AppTests/StockTests.swift", text: importingApp(PackageResources.StockTests_swift)),
            File(
                path: "Tests/AppTests/StockFaultTests.swift", text: importingApp(PackageResources.StockFaultTests_swift)
            ),
            File(path: "Tests/stock.schema.json", text: text(PackageResources.stock_schema_json)),
            File(path: "README.md", text: text(PackageResources.Readme_txt)),
            File(path: "Dockerfile", text: text(PackageResources.Container_txt)),
            File(path: "compose.yaml", text: text(PackageResources.compose_yaml)),
            File(path: "tools/swift", text: text(PackageResources.swift_sh), isExecutable: true),
            File(path: "tools/try", text: text(PackageResources.try_sh), isExecutable: true),
            File(path: ".gitignore", text: ".build/\n"),
            File(path: ".dockerignore", text: ".build\n.git\n"),
        ]
    }

    /// Replaces `{name}` and other placeholders.
    private func text(_ resource: [UInt8]) -> String {
        var text = String(decoding: resource, as: UTF8.self)
        for (placeholder, value) in [
            ("{name}", name), ("{identity}", holdfast.identity), ("{holdfast}", location), ("{copies}\n", copies),
            ("{contexts}\n", contexts),
        ] { text = text.replacing(placeholder, with: value) }
        return text
    }

    /// In Holdfast's own tests, the entity is in the test's module.
    private func importingApp(_ resource: [UInt8]) -> String {
        text(resource).replacing("import Testing\n", with: "import Testing\n\n@testable import App\n")
    }

    private var location: String {
        switch holdfast {
        case .checkout(let path): "path: \(path.debugDescription)"
        case .repository(let url): "url: \(url.debugDescription), branch: \"main\""
        }
    }

    // A checkout is outside of the image's build context, so it is passed as another context and copied to where
    // Package.swift looks for it.

    private static let partsOfCheckout = ["Migrations", "Sources", "Tests", "tools"]

    private var copies: String {
        guard case .checkout(let path) = holdfast else { return "" }
        let parts = Self.partsOfCheckout.map {
            "COPY --from=holdfast [\"\($0)\", \("\(path)/\($0)".debugDescription)]\n"
        }
        return "COPY --from=holdfast [\"Package.swift\", \("\(path)/".debugDescription)]\n" + parts.joined()
    }

    private var contexts: String {
        guard case .checkout(let path) = holdfast else { return "" }
        return "    additional_contexts:\n      holdfast: \(path.debugDescription)\n"
    }
}
