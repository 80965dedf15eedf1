// swift-tools-version: 6.2
import CompilerPluginSupport
import PackageDescription

// What the macros say of code that cannot be an entity. A package of its own: anybody who tests a macro's own target
// has everything beside it built twice. `tools/checks/macros` runs it.
let package = Package(
    name: "macro-tests",
    platforms: [.macOS(.v15)],
    dependencies: [.package(url: "https://github.com/swiftlang/swift-syntax", "602.0.0"..<"700.0.0")],
    targets: [
        .macro(
            name: "HoldfastMacroPlugin",
            dependencies: [
                .product(name: "SwiftCompilerPlugin", package: "swift-syntax"),
                .product(name: "SwiftSyntaxMacros", package: "swift-syntax"),
            ]),
        .testTarget(
            name: "DiagnosticTests",
            dependencies: [
                "HoldfastMacroPlugin", .product(name: "SwiftSyntaxMacroExpansion", package: "swift-syntax"),
            ]),
    ]
)
