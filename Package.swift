// swift-tools-version: 6.2
//
// The scripts in tools set these environment variables. Applications need none of them.
//
//   HOLDFAST_TESTS=A,B   leaves out all other test suites, as SwiftPM cannot build a single one (tools/lib/build-tests)
//   HOLDFAST_FUZZ        builds Tests/Fuzz as a program instead of a test suite (tools/fuzz)

import CompilerPluginSupport
import Foundation
import PackageDescription

let package = Package(
    name: "holdfast",
    platforms: [.macOS(.v15)],
    products: [
        .library(name: "Holdfast", targets: ["Holdfast"]),
        .library(name: "HoldfastClient", targets: ["HoldfastClient"]),
        .library(name: "HoldfastCommands", targets: ["HoldfastCommands"]),
        .library(name: "HoldfastHTTP", targets: ["HoldfastHTTP"]),
        .library(name: "HoldfastLedger", targets: ["HoldfastLedger"]),
        .library(name: "HoldfastMacros", targets: ["HoldfastMacros"]),
        .library(name: "HoldfastTesting", targets: ["HoldfastTesting"]),
        .library(name: "HoldfastWebhooks", targets: ["HoldfastWebhooks"]),
        .library(name: "HoldfastOperations", targets: ["HoldfastOperations"]),
        .library(name: "HoldfastArchive", targets: ["HoldfastArchive"]),
        .library(name: "HoldfastS3", targets: ["HoldfastS3"]),
        .library(name: "HoldfastReadModels", targets: ["HoldfastReadModels"]),
        .library(name: "HoldfastPostgreSQL", targets: ["HoldfastPostgreSQL"]),
        .executable(name: "holdfast", targets: ["HoldfastBinary"]),
        .executable(name: "holdfast-examples", targets: ["HoldfastExamples"]),
        .executable(name: "holdfast-demo", targets: ["HoldfastDemo"]),
    ],
    traits: [
        .trait(name: "TLS", description: "Encrypts connections. Without it, a first build need not compile BoringSSL."),
        .default(enabledTraits: ["TLS"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
        .package(url: "https://github.com/apple/swift-asn1", from: "1.7.4"),
        .package(url: "https://github.com/apple/swift-certificates", from: "1.21.1"),
        .package(url: "https://github.com/apple/swift-collections", from: "1.6.0"),
        .package(url: "https://github.com/apple/swift-crypto", from: "4.5.2"),
        .package(url: "https://github.com/apple/swift-distributed-tracing", from: "1.7.3"),
        .package(url: "https://github.com/apple/swift-http-types", from: "1.8.0"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
        .package(url: "https://github.com/apple/swift-metrics", from: "2.13.0"),
        .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
        .package(url: "https://github.com/apple/swift-nio-ssl", from: "2.37.6"),
        .package(url: "https://github.com/groue/GRDB.swift", from: "7.10.0"),
        .package(url: "https://github.com/jpsim/Yams", from: "6.2.2"),
        .package(url: "https://github.com/swift-server/async-http-client", from: "1.37.0"),
        .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
        .package(url: "https://github.com/swiftlang/swift-syntax", "602.0.0"..<"700.0.0"),
    ],
    targets: [
        // The pure core: values, no I/O, no clock, no threads, no Foundation.
        .module("Core/Primitives"),
        .module("Core/JSON"),
        .module("Core/Entities", ["HoldfastPrimitives", "HoldfastJSON"]),
        .module("Core/Ledger", ["HoldfastEntities", "HoldfastJSON"]),
        .module("Core/Raft", ["HoldfastPrimitives", .dequeModule]),
        .module("Core/Directory", ["HoldfastPrimitives", "HoldfastJSON"]),
        .module(
            "Core/Protocol",
            ["HoldfastPrimitives", "HoldfastJSON", "HoldfastEntities", "HoldfastDirectory", .dequeModule, .heapModule]),
        .module("Core/Expressions", ["HoldfastJSON", "HoldfastEntities", "HoldfastProtocol"]),
        .module("Core/Schemas", ["HoldfastJSON", "HoldfastEntities"]),
        .module(
            "Core/Shards",
            ["HoldfastPrimitives", "HoldfastJSON", "HoldfastEntities", .dequeModule, .heapModule]),
        .module(
            "Core/Engine",
            [
                "HoldfastPrimitives", "HoldfastJSON", "HoldfastEntities", "HoldfastRaft", "HoldfastDirectory",
                "HoldfastShards", "HoldfastProtocol", .dequeModule,
            ]),

        .module("Testing/Linearizability", ["HoldfastPrimitives", "HoldfastJSON"]),
        .module("Testing/Simulator", core("HoldfastLinearizability")),

        // The shells: disk and network. They do not import each other.
        .target(name: "CHoldfastPlatform", path: "Sources/Shells/Platform"),
        .module("Shells/TestSwitches"),
        .systemLibrary(
            name: "CHoldfastSQLite", path: "Sources/Shells/SQLite",
            providers: [.apt(["libsqlite3-dev"]), .brew(["sqlite"])]),
        .target(
            name: "HoldfastMigrations", path: "Migrations", sources: ["Migrations.swift"],
            resources: [
                .embedInCode("V0001_journal.sql"), .embedInCode("V0002_promises.sql"), .embedInCode("V0003_starts.sql"),
                .embedInCode("V0004_details.sql"), .embedInCode("V0005_versions.sql"),
                .embedInCode("V0006_schedules.sql"), .embedInCode("V0007_work.sql"),
                .embedInCode("V0008_erasures.sql"), .embedInCode("V0009_runs.sql"), .embedInCode("views.sql"),
            ]),
        // Evaluates the expressions of lists and aggregates.
        .module(
            "Shells/Queries",
            [
                "HoldfastPrimitives", "HoldfastJSON", "HoldfastEntities", "HoldfastExpressions", "HoldfastProtocol",
                "HoldfastShards", "CHoldfastSQLite",
            ]),
        .module(
            "Shells/Journal",
            core(
                "CHoldfastPlatform", "CHoldfastSQLite", "HoldfastMigrations", "HoldfastQueries", "HoldfastTestSwitches",
                .logging)),
        .module(
            "Shells/Transport",
            [
                "CHoldfastPlatform", "HoldfastPrimitives", .nioCore, .nioPosix, .logging,
                .product(name: "NIOEmbedded", package: "swift-nio", condition: .when(traits: ["TLS"])),
                .product(name: "NIOSSL", package: "swift-nio-ssl", condition: .when(traits: ["TLS"])),
            ]),

        // Composition. The client needs neither disk nor Raft.
        .module(
            "Nodes/Client",
            [
                "HoldfastPrimitives", "HoldfastJSON", "HoldfastEntities", "HoldfastDirectory", "HoldfastProtocol",
                "HoldfastExpressions", "HoldfastSchemas", "CHoldfastPlatform", "HoldfastTransport",
                "HoldfastTestSwitches", .dequeModule, .nioCore, .nioPosix, .logging, .serviceLifecycle, .tracing,
            ]),
        .target(name: "CHoldfastFork", path: "Sources/Nodes/Fork"),
        .module(
            "Nodes/Node",
            core(
                "CHoldfastFork", "CHoldfastPlatform", "HoldfastClient", "HoldfastJournal", "HoldfastLedger",
                "HoldfastQueries", "HoldfastSchemas",
                "HoldfastTestSwitches", "HoldfastTransport", .coreMetrics, .logging, .nioCore, .nioPosix,
                .serviceLifecycle, .tracing)
        ),
        .module(
            "Nodes/Gateway",
            core(
                "CHoldfastPlatform", "HoldfastTransport", "HoldfastNode", "HoldfastLedger", "HoldfastSchemas",
                .coreMetrics, .dequeModule, .httpTypes, .nioCore, .nioPosix, .logging, .serviceLifecycle, .tracing)),
        .module("Nodes/OperationSupport", core("HoldfastJournal", "HoldfastNode", "HoldfastProcesses")),
        .module(
            "Nodes/Loads",
            core("HoldfastLedger", "HoldfastNode", "HoldfastOperationSupport", "HoldfastProcesses", "HoldfastSchemas")),
        // Operations on journals and backups, for the command line and for Swift.
        .module(
            "Nodes/Operations",
            core(
                "HoldfastJournal", "HoldfastLedger", "HoldfastLoads", "HoldfastNode", "HoldfastOperationSupport",
                "HoldfastProcesses", "HoldfastSchemas", .logging)),
        // The continuous archive, in any store of objects.
        .module(
            "Nodes/Archive",
            core(
                "HoldfastJournal", "HoldfastNode", "HoldfastOperations", "HoldfastProcesses", .logging,
                .serviceLifecycle)),
        .module(
            "Nodes/Certificates",
            [
                .crypto, .product(name: "SwiftASN1", package: "swift-asn1"),
                .product(name: "X509", package: "swift-certificates"),
            ]),
        .module("API/Holdfast", ["HoldfastClient", "HoldfastNode"]),
        // Runs and ends child processes.
        .module("Shells/Processes", ["CHoldfastPlatform"]),
        .module(
            "Testing/CrashTesting",
            core(
                "CHoldfastPlatform",
                "CHoldfastSQLite", "HoldfastJournal", "HoldfastLedger", "HoldfastLinearizability", "HoldfastNode",
                "HoldfastProcesses", "HoldfastTestSwitches", "HoldfastTransport", .logging)),
        // The files that `holdfast init` writes. The entity and its tests are compiled and run here as well.
        .target(
            name: "HoldfastStarter", path: "Sources/Programs/Starter", sources: ["Starter.swift"],
            resources: [
                "Container.txt", "Manifest.txt", "Program.swift", "Readme.txt", "Stock.swift", "StockFaultTests.swift",
                "StockTests.swift", "compose.yaml", "swift.sh", "try.sh",
            ].map { .embedInCode("Package/\($0)") } + [.embedInCode("stock.schema.json")]),
        // Generates the Python and TypeScript clients.
        .module(
            "Programs/TypedClients",
            ["HoldfastJSON", "HoldfastEntities", "HoldfastLedger", "HoldfastProtocol", "HoldfastSchemas"]),
        // The command line, and the programs that use it: `holdfast`, applications and the examples.
        .module(
            "Programs/CLI",
            core(
                "CHoldfastPlatform", "HoldfastExpressions",
                "Holdfast", "HoldfastArchive", "HoldfastGateway", "HoldfastJournal", "HoldfastLedger",
                "HoldfastLinearizability", "HoldfastNode", "HoldfastOperations", "HoldfastProcesses", "HoldfastSchemas",
                "HoldfastSimulator", "HoldfastStarter", "HoldfastTestSwitches", "HoldfastTypedClients", .argumentParser,
                .coreMetrics, .logging, .product(name: "UnixSignals", package: "swift-service-lifecycle"),
                .product(name: "Yams", package: "Yams"), .serviceLifecycle)),
        // What only `holdfast` itself has, so that applications do not compile the crash tester.
        .module(
            "Programs/BuiltIn",
            core(
                "HoldfastCLI", "HoldfastCrashTesting", "HoldfastOperations", "HoldfastProcesses",
                "HoldfastTestSwitches", .argumentParser)),

        .executableTarget(
            name: "HoldfastBinary",
            dependencies: [
                "HoldfastBuiltIn", "HoldfastCLI", "HoldfastCertificates", "HoldfastOperations", "HoldfastS3",
                .argumentParser,
            ],
            path: "Sources/Programs/Holdfast"),
        // For tools/demo: `holdfast` without the parts that need a second BoringSSL and an HTTP client.
        .executableTarget(
            name: "HoldfastDemo", dependencies: ["HoldfastBuiltIn", "HoldfastCLI"], path: "Sources/Programs/Demo"),
        .module("API/HoldfastCommands", ["HoldfastCLI", "Holdfast", .serviceLifecycle]),
        // Applications can copy Examples, with its imports. ExampleRuns demonstrates and tests it with real processes.
        .executableTarget(
            name: "HoldfastExamples",
            dependencies: [
                "Holdfast", "HoldfastCLI", "HoldfastCommands", "HoldfastOperations", "HoldfastProcesses",
                "HoldfastReadModels", "HoldfastTesting", "HoldfastWebhooks", .argumentParser, .logging,
            ], path: "Sources/Programs",
            exclude: ["BuiltIn", "CLI", "Demo", "Holdfast", "Macros", "Starter", "TypedClients"],
            sources: ["ExampleRuns", "Examples"]),

        // Generates an entity's names, lists and coding. Only packages that import it build swift-syntax.
        .macro(
            name: "HoldfastMacroPlugin",
            dependencies: [
                "SwiftCompilerPlugin", "SwiftDiagnostics", "SwiftParser", "SwiftSyntax", "SwiftSyntaxBuilder",
                "SwiftSyntaxMacros",
            ].map { .product(name: $0, package: "swift-syntax") },
            path: "Sources/Programs/Macros"),
        .module("API/HoldfastMacros", ["HoldfastClient", "HoldfastMacroPlugin"]),

        .module("API/HoldfastHTTP", ["HoldfastGateway"]),
        // Effects as HTTP requests. Only packages that import it build its HTTP client.
        .module(
            "API/HoldfastWebhooks",
            ["HoldfastNode", "HoldfastJSON", .asyncHTTPClient, .crypto, .nioCore, .nioHTTP1]),

        // Archives in S3. Only packages that import it build its HTTP client.
        .module(
            "API/HoldfastS3",
            [
                "HoldfastArchive", "HoldfastOperations", "HoldfastPrimitives", "HoldfastProcesses", .asyncHTTPClient,
                .crypto, .nioCore, .nioHTTP1, .nioPosix, .nioSSL,
            ]),

        // Read models in SQLite. Only packages that import it build GRDB.
        .module(
            "API/HoldfastReadModels",
            core("HoldfastNode", .product(name: "GRDB", package: "GRDB.swift"), .logging, .serviceLifecycle)),
        // Read models in PostgreSQL, whose client library is loaded at run time.
        .module("API/HoldfastPostgreSQL", core("HoldfastNode", .logging, .serviceLifecycle)),

        // For applications' tests.
        .module(
            "API/HoldfastTesting",
            core(
                "HoldfastCrashTesting", "HoldfastNode", "HoldfastProcesses", "HoldfastSchemas", "HoldfastSimulator",
                .logging)),

        // The simulator without the command line, for tools/simulate.
        .executableTarget(
            name: "SimulatorRuns", dependencies: ["HoldfastPrimitives", "HoldfastSimulator"],
            path: "tools/lib/simulator"),
        // The operations whose instructions tools/benchmarks/guard counts.
        .executableTarget(name: "FixedWork", dependencies: core("HoldfastJournal"), path: "tools/benchmarks/FixedWork"),
        // Many idempotency keys and long journals, for tools/measure.
        .executableTarget(
            name: "BenchKeys",
            dependencies: [
                "Holdfast", "HoldfastEngine", "HoldfastJournal", "HoldfastPrimitives", "HoldfastRaft", "HoldfastShards",
            ], path: "tools/benchmarks/Keys"),

        // What all suites share.
        .target(name: "TestSupport", dependencies: ["HoldfastTestSwitches"], path: "Tests/Support/TestSupport"),
        .suite("PrimitivesTests", ["HoldfastPrimitives"]),
        .suite("JSONTests", ["HoldfastJSON"]),
        .suite("EntitiesTests", ["HoldfastEntities", "HoldfastJSON", "HoldfastPrimitives"]),
        .suite("LedgerTests", core("HoldfastLedger", "HoldfastTesting")),
        .suite("RaftTests", ["HoldfastPrimitives", "HoldfastRaft"], exclude: ["Transcripts"]),
        .suite(
            "DirectoryTests", ["HoldfastDirectory", "HoldfastJSON", "HoldfastPrimitives"], exclude: ["Transcripts"]),
        .suite(
            "ShardsTests", ["HoldfastEntities", "HoldfastJSON", "HoldfastPrimitives", "HoldfastShards"],
            exclude: ["Transcripts"]),
        .suite("EngineTests", core(), exclude: ["Transcripts"]),
        .suite("ProtocolTests", core()),
        .suite(
            "ExpressionsTests", core("HoldfastExpressions", "HoldfastQueries", "HoldfastSchemas"),
            exclude: ["Transcripts"]),
        // A simulated disk for the journal's tests, with errors and power cuts.
        .target(name: "CFaultyDisk", path: "Tests/Support/CFaultyDisk", linkerSettings: [.linkedLibrary("sqlite3")]),
        .suite(
            "JournalTests",
            core(
                "CFaultyDisk", "CHoldfastSQLite", "HoldfastExpressions", "HoldfastJournal", "HoldfastMigrations",
                "HoldfastQueries", .logging),
            exclude: ["Golden"]),
        .suite(
            "TransportTests", ["HoldfastPrimitives", "HoldfastTransport", .logging, .nioCore, .nioEmbedded, .nioPosix]),
        .suite(
            "NodeTests",
            core(
                "Holdfast", "HoldfastJournal", "HoldfastLedger", "HoldfastSchemas", "HoldfastTransport",
                .inMemoryLogging, .logging, .nioCore, .nioEmbedded, .nioPosix, .serviceLifecycle)),
        .suite("LinearizabilityTests", ["HoldfastLinearizability", "HoldfastPrimitives"]),
        .suite(
            "OperationsTests",
            core("HoldfastClient", "HoldfastJournal", "HoldfastLedger", "HoldfastNode", "HoldfastOperations", .logging)),
        .suite(
            "ArchiveTests",
            core(
                "HoldfastArchive", "HoldfastClient", "HoldfastJournal", "HoldfastNode", "HoldfastOperations", .logging),
            exclude: ["Golden"]),
        .suite("ProcessesTests", ["CHoldfastPlatform", "HoldfastProcesses"]),
        .suite(
            "GatewayTests",
            core(
                "HoldfastClient", "HoldfastGateway", "HoldfastLedger", "HoldfastNode", .coreMetrics, .httpTypes,
                .inMemoryLogging, .logging, .nioCore, .nioPosix,
                .product(name: "InMemoryTracing", package: "swift-distributed-tracing"), .serviceLifecycle, .tracing)),
        // An application with a bug, run in its own processes.
        .target(name: "Fragile", dependencies: ["Holdfast"], path: "Tests/Support/Fragile"),
        .executableTarget(
            name: "FragileNode", dependencies: ["Fragile", "Holdfast", "HoldfastReadModels", .logging],
            path: "Tests/Support/FragileNode"),
        // An application and its next version, whose accounts are those of the tutorial. The first has the example's.
        .application(
            "BankBefore", in: "Bank/Before", ["HoldfastLedger", "HoldfastReadModels", "HoldfastS3", "HoldfastWebhooks"]),
        .application(
            "Bank", in: "Bank/After", ["HoldfastLedger", "HoldfastReadModels", "HoldfastS3", "HoldfastWebhooks"]),
        .application("Baskets", in: "Baskets"),
        // The two versions of the tutorial's ticket shop.
        .application("ShopBefore", in: "Shop/Before", ["HoldfastMacros", "HoldfastReadModels"]),
        .application("Shop", in: "Shop/After", ["HoldfastMacros", "HoldfastReadModels"]),
        .suite("SimulatorTests", ["HoldfastEngine", "HoldfastPrimitives", "HoldfastProtocol", "HoldfastSimulator"]),
        .suite(
            "CrashTestingTests",
            core("CHoldfastSQLite", "HoldfastCrashTesting", "HoldfastMigrations", "HoldfastProcesses")),
        .suite("HoldfastTestingTests", core("Holdfast", "HoldfastLedger", "HoldfastSimulator", "HoldfastTesting")),
        .target(name: "Venue", dependencies: ["HoldfastMacros"], path: "Tests/Support/Venue"),
        .suite(
            "MacrosTests",
            ["Holdfast", "HoldfastMacros", "HoldfastNode", "HoldfastPrimitives", "HoldfastTesting", "Shop", "Venue"]),
        .testTarget(
            name: "StarterTests", dependencies: ["Holdfast", "HoldfastTesting"],
            path: "Sources/Programs/Starter/Package",
            exclude: [
                "Container.txt", "Manifest.txt", "Program.swift", "Readme.txt", "StockFaultTests.swift", "compose.yaml",
                "swift.sh", "try.sh",
            ],
            sources: ["Stock.swift", "StockTests.swift"]),
        .suite(
            "ReadModelsTests",
            core(
                "HoldfastClient", "HoldfastNode", "HoldfastPostgreSQL", "HoldfastReadModels", .logging,
                .serviceLifecycle)),
        .suite(
            "ExamplesTests",
            core("Holdfast", "HoldfastCrashTesting", "HoldfastExamples", "HoldfastSchemas", "HoldfastTesting")),
        .suite(
            "CLITests",
            core(
                "HoldfastBuiltIn", "HoldfastCLI", "HoldfastClient", "HoldfastCommands", "HoldfastGateway",
                "HoldfastJournal", "HoldfastLedger", "HoldfastNode", "HoldfastOperations", "HoldfastStarter",
                "HoldfastTypedClients", .argumentParser, .logging, .serviceLifecycle)),
        // The few tests of the modules above that need a second BoringSSL or an HTTP client.
        .suite(
            "HeavyTests",
            core(
                "Holdfast", "HoldfastArchive", "HoldfastBinary", "HoldfastCLI", "HoldfastCertificates",
                "HoldfastExamples", "HoldfastGateway", "HoldfastNode", "HoldfastOperations", "HoldfastS3",
                "HoldfastTransport", "HoldfastWebhooks", .argumentParser, .crypto, .logging, .nioCore, .nioHTTP1,
                .nioPosix, .nioSSL)),
        .suite(
            "EndToEndTests",
            core(
                "Bank", "BankBefore", "Baskets", "CHoldfastSQLite", "Fragile", "FragileNode", "Holdfast",
                "HoldfastBinary", "HoldfastCLI", "HoldfastClient", "HoldfastCrashTesting", "HoldfastExamples",
                "HoldfastJournal", "HoldfastLedger", "HoldfastNode", "HoldfastOperations", "HoldfastProcesses",
                "HoldfastReadModels", "HoldfastTesting", "Shop", "ShopBefore"),
            path: "Tests/EndToEnd", exclude: ["Scripts", "Transcripts"]),
    ]
)

/// Shared by the decoders' tests and the fuzzer.
let decoders: [Target.Dependency] = core(
    "HoldfastArchive", "HoldfastCLI", "HoldfastExpressions", "HoldfastJournal", "HoldfastGateway", "HoldfastOperations",
    "HoldfastTransport", .httpTypes, .nioCore)
// The same folder is a test suite and, for tools/fuzz, a program with libFuzzer.
if Context.environment["HOLDFAST_FUZZ"] == nil {
    package.targets.append(
        .suite("FuzzTests", decoders, path: "Tests/Fuzz", exclude: ["Main.swift", "Corpus"]))
} else {
    package.targets.append(
        .executableTarget(
            name: "fuzz", dependencies: decoders, path: "Tests/Fuzz", exclude: ["DecoderTests.swift", "Corpus"]))
}

if let suites = Context.environment["HOLDFAST_TESTS"]?.split(separator: ",").map(String.init) {
    package.targets.removeAll { $0.type == .test && !suites.contains($0.name) }
}

// The tools version selects the Swift 6 language mode.
for target in package.targets where target.type != .system {
    target.swiftSettings =
        (target.swiftSettings ?? []) + [
            .enableUpcomingFeature("ExistentialAny"),
            .enableUpcomingFeature("MemberImportVisibility"),
            .enableUpcomingFeature("InternalImportsByDefault"),
        ]
}

// SwiftPM recompiles a target reliably only when a direct dependency changes. So each target lists what it imports, and
// gets what those modules re-export from this table. tools/checks/dependencies checks both.
let reexports = [
    "Holdfast": ["HoldfastClient", "HoldfastNode"],
    "HoldfastBuiltIn": ["HoldfastCLI"],
    "HoldfastClient": [
        "HoldfastDirectory", "HoldfastEntities", "HoldfastJSON", "HoldfastPrimitives", "HoldfastProtocol",
    ],
    "HoldfastHTTP": ["HoldfastGateway"],
    "HoldfastMacros": ["HoldfastClient"],
    "HoldfastNode": [
        "HoldfastClient", "HoldfastDirectory", "HoldfastEngine", "HoldfastRaft", "HoldfastShards",
    ],
    "HoldfastOperations": ["HoldfastLoads", "HoldfastOperationSupport"],
]
for target in package.targets {
    var pending = target.dependencies.compactMap(\.targetName)
    var declared = Set(pending)
    while let module = pending.popLast() {
        for exported in reexports[module, default: []] where declared.insert(exported).inserted {
            target.dependencies.append(.target(name: exported))
            pending.append(exported)
        }
    }
}

// For the same reason, a library lists all of this package's modules that it is made of. Otherwise an application would
// not be recompiled after an update, because a module that only re-exports others never changes.
package.products = package.products.map { product in
    guard let library = product as? Product.Library else { return product }
    var modules = library.targets
    var pending = modules
    while let name = pending.popLast() {
        let used = package.targets.first { $0.name == name }?.dependencies.compactMap(\.targetName) ?? []
        let added = package.targets.filter { $0.type == .regular }.map(\.name).filter(
            Set(used).subtracting(modules).contains)
        modules += added
        pending += added
    }
    return .library(name: library.name, targets: modules)
}

/// What several targets use of other packages.
extension Target.Dependency {
    static let argumentParser: Self = .product(name: "ArgumentParser", package: "swift-argument-parser")
    static let asyncHTTPClient: Self = .product(name: "AsyncHTTPClient", package: "async-http-client")
    static let coreMetrics: Self = .product(name: "CoreMetrics", package: "swift-metrics")
    static let crypto: Self = .product(name: "Crypto", package: "swift-crypto")
    static let dequeModule: Self = .product(name: "DequeModule", package: "swift-collections")
    static let heapModule: Self = .product(name: "HeapModule", package: "swift-collections")
    static let httpTypes: Self = .product(name: "HTTPTypes", package: "swift-http-types")
    static let inMemoryLogging: Self = .product(name: "InMemoryLogging", package: "swift-log")
    static let logging: Self = .product(name: "Logging", package: "swift-log")
    static let nioCore: Self = .product(name: "NIOCore", package: "swift-nio")
    static let nioEmbedded: Self = .product(name: "NIOEmbedded", package: "swift-nio")
    static let nioHTTP1: Self = .product(name: "NIOHTTP1", package: "swift-nio")
    static let nioPosix: Self = .product(name: "NIOPosix", package: "swift-nio")
    static let nioSSL: Self = .product(name: "NIOSSL", package: "swift-nio-ssl")
    static let serviceLifecycle: Self = .product(name: "ServiceLifecycle", package: "swift-service-lifecycle")
    static let tracing: Self = .product(name: "Tracing", package: "swift-distributed-tracing")

    /// Nil for a product of another package.
    var targetName: String? {
        switch self {
        case .targetItem(let name, _), .byNameItem(let name, _): name
        default: nil
        }
    }
}

extension Target {
    /// The module in a folder of `Sources`, named as the folder with the prefix `Holdfast`.
    static func module(_ folder: String, _ dependencies: [Dependency] = []) -> Target {
        let name = String(folder.split(separator: "/")[1])
        return .target(
            name: name.hasPrefix("Holdfast") ? name : "Holdfast" + name, dependencies: dependencies,
            path: "Sources/" + folder)
    }

    /// A test target, which may use `TestSupport`.
    static func suite(_ name: String, _ uses: [Dependency], path: String? = nil, exclude: [String] = []) -> Target {
        .testTarget(name: name, dependencies: uses + ["TestSupport"], path: path, exclude: exclude)
    }

    /// A program in `Tests/Support`, which can use only what any application can.
    static func application(_ name: String, in path: String, _ uses: [Dependency] = []) -> Target {
        .executableTarget(
            name: name, dependencies: ["Holdfast", "HoldfastCommands"] + uses, path: "Tests/Support/\(path)",
            packageAccess: false)
    }
}

/// The engine and what it is made of, and more. tools/checks/imports says which of them a folder may import.
func core(_ others: Target.Dependency...) -> [Target.Dependency] {
    ["Primitives", "JSON", "Entities", "Raft", "Directory", "Protocol", "Shards", "Engine"]
        .map { .target(name: "Holdfast" + $0) } + others
}
