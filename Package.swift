// swift-tools-version: 6.2
import CompilerPluginSupport
import PackageDescription

let package = Package(
    name: "holdfast",
    platforms: [.macOS(.v15)],
    products: [
        .library(name: "Holdfast", targets: ["Holdfast"]),
        .library(name: "HoldfastClient", targets: ["HoldfastClient"]),
        .library(name: "HoldfastCommands", targets: ["HoldfastCommands"]),
        .library(name: "HoldfastHTTP", targets: ["HoldfastHTTP"]),
        .library(name: "HoldfastMacros", targets: ["HoldfastMacros"]),
        .library(name: "HoldfastTesting", targets: ["HoldfastTesting"]),
        .library(name: "HoldfastWebhooks", targets: ["HoldfastWebhooks"]),
        .library(name: "HoldfastOperations", targets: ["HoldfastOperations"]),
        .library(name: "HoldfastReadModels", targets: ["HoldfastReadModels"]),
        .library(name: "HoldfastPostgreSQL", targets: ["HoldfastPostgreSQL"]),
        .executable(name: "holdfast", targets: ["HoldfastBinary"]),
        .executable(name: "holdfast-examples", targets: ["HoldfastExamples"]),
        // For tools/Benchmarks. Not part of the API.
        .library(
            name: "_HoldfastParts",
            targets: [
                "HoldfastPrimitives", "HoldfastJSON", "HoldfastEntities", "HoldfastRaft", "HoldfastShards",
                "HoldfastEngine", "HoldfastJournal",
            ]),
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
        .target(
            name: "HoldfastPrimitives", path: "Sources/Core/Primitives",
            // Release builds cannot break the protocol's rules (`BrokenRules`), except in the simulator.
            swiftSettings: Context.environment["HOLDFAST_MUTATIONS"] == nil ? [] : [.define("MUTATIONS")]),
        .target(name: "HoldfastJSON", path: "Sources/Core/JSON"),
        .target(
            name: "HoldfastEntities", dependencies: ["HoldfastPrimitives", "HoldfastJSON"],
            path: "Sources/Core/Entities"),
        .target(name: "HoldfastRaft", dependencies: ["HoldfastPrimitives", .dequeModule], path: "Sources/Core/Raft"),
        .target(
            name: "HoldfastDirectory", dependencies: ["HoldfastPrimitives", "HoldfastJSON"],
            path: "Sources/Core/Directory"),
        .target(
            name: "HoldfastProtocol",
            dependencies: ["HoldfastPrimitives", "HoldfastJSON", "HoldfastEntities", "HoldfastDirectory"],
            path: "Sources/Core/Protocol"),
        .target(
            name: "HoldfastSchemas", dependencies: ["HoldfastJSON", "HoldfastEntities"], path: "Sources/Core/Schemas"),
        .target(
            name: "HoldfastShards",
            dependencies: [
                "HoldfastPrimitives", "HoldfastJSON", "HoldfastEntities", .dequeModule,
                .product(name: "HeapModule", package: "swift-collections"),
            ],
            path: "Sources/Core/Shards"),
        .target(
            name: "HoldfastEngine",
            dependencies: [
                "HoldfastPrimitives", "HoldfastJSON", "HoldfastEntities", "HoldfastRaft", "HoldfastDirectory",
                "HoldfastShards", "HoldfastProtocol", .dequeModule,
            ], path: "Sources/Core/Engine"),
        .target(
            name: "HoldfastRequests",
            dependencies: ["HoldfastPrimitives", "HoldfastJSON", "HoldfastEntities", "HoldfastProtocol", .dequeModule],
            path: "Sources/Core/Requests"),

        .target(
            name: "HoldfastLinearizability", dependencies: ["HoldfastPrimitives", "HoldfastJSON"],
            path: "Sources/Testing/Linearizability"),
        .target(
            name: "HoldfastSimulator",
            dependencies: [
                "HoldfastPrimitives", "HoldfastJSON", "HoldfastEntities", "HoldfastRaft", "HoldfastDirectory",
                "HoldfastShards", "HoldfastEngine", "HoldfastRequests", "HoldfastLinearizability",
            ], path: "Sources/Testing/Simulator"),

        // The shells: disk and network. They do not import each other.
        .systemLibrary(
            name: "CHoldfastSQLite", path: "Sources/Shells/SQLite",
            providers: [.apt(["libsqlite3-dev"]), .brew(["sqlite"])]),
        .target(
            name: "HoldfastMigrations", path: "Migrations", sources: ["Migrations.swift"],
            resources: [
                .embedInCode("V0001_journal.sql"), .embedInCode("V0002_promises.sql"), .embedInCode("V0003_starts.sql"),
                .embedInCode("V0004_details.sql"), .embedInCode("V0005_versions.sql"),
                .embedInCode("V0006_schedules.sql"), .embedInCode("views.sql"),
            ]),
        .target(
            name: "HoldfastJournal",
            dependencies: [
                "HoldfastPrimitives", "HoldfastJSON", "HoldfastEntities", "HoldfastRaft", "HoldfastShards",
                "HoldfastEngine", "CHoldfastSQLite", "HoldfastMigrations", .logging,
            ], path: "Sources/Shells/Journal"),
        .target(
            name: "HoldfastTransport", dependencies: ["HoldfastPrimitives", .nioCore, .nioPosix, .nioSSL, .logging],
            path: "Sources/Shells/Transport"),

        // Composition. The client needs neither disk nor Raft.
        .target(
            name: "HoldfastClient",
            dependencies: [
                "HoldfastPrimitives", "HoldfastJSON", "HoldfastEntities", "HoldfastDirectory", "HoldfastProtocol",
                "HoldfastRequests", "HoldfastTransport", .nioCore, .nioPosix, .logging, .tracing,
            ], path: "Sources/Nodes/Client"),
        .target(name: "CHoldfastFork", path: "Sources/Nodes/Fork"),
        .target(
            name: "HoldfastNode",
            dependencies: [
                "HoldfastPrimitives", "HoldfastJSON", "HoldfastEntities", "HoldfastRaft", "HoldfastDirectory",
                "HoldfastShards", "HoldfastEngine", "HoldfastJournal", "HoldfastTransport", "HoldfastClient",
                "CHoldfastFork", .nioCore, .nioPosix, .logging, .serviceLifecycle, .tracing,
            ], path: "Sources/Nodes/Node"),
        .target(name: "HoldfastTelemetry", dependencies: [.coreMetrics], path: "Sources/Shells/Telemetry"),
        .target(
            name: "HoldfastGateway",
            dependencies: [
                "HoldfastPrimitives", "HoldfastJSON", "HoldfastEntities", "HoldfastShards", "HoldfastEngine",
                "HoldfastProtocol", "HoldfastTransport", "HoldfastNode", "HoldfastTelemetry", "HoldfastDirectory",
                "HoldfastSchemas", .httpTypes, .nioCore, .nioPosix, .logging, .serviceLifecycle, .tracing,
            ], path: "Sources/Nodes/Gateway",
            resources: [.embedInCode("Dashboard/dashboard.html")]),
        // Operations on journals and backups, for the command line and for Swift.
        .target(
            name: "HoldfastOperations",
            dependencies: [
                "HoldfastPrimitives", "HoldfastJSON", "HoldfastEntities", "HoldfastRaft", "HoldfastDirectory",
                "HoldfastShards", "HoldfastEngine", "HoldfastJournal", "HoldfastNode", "HoldfastProcesses",
                "HoldfastProtocol", .logging,
            ], path: "Sources/Nodes/Operations"),
        .target(
            name: "HoldfastCertificates",
            dependencies: [
                .crypto, .product(name: "SwiftASN1", package: "swift-asn1"),
                .product(name: "X509", package: "swift-certificates"),
            ], path: "Sources/Nodes/Certificates"),
        .target(name: "Holdfast", dependencies: ["HoldfastClient", "HoldfastNode"], path: "Sources/API/Holdfast"),
        // Runs and ends child processes.
        .target(name: "HoldfastProcesses", path: "Sources/Shells/Processes"),
        .target(
            name: "HoldfastCrashTesting",
            dependencies: [
                "HoldfastProcesses", "HoldfastNode", "HoldfastJournal", "HoldfastEntities", "HoldfastPrimitives",
                "HoldfastJSON", "HoldfastDirectory", "HoldfastEngine", "HoldfastShards", "HoldfastLinearizability",
                "CHoldfastSQLite", .logging,
            ], path: "Sources/Testing/CrashTesting"),
        // The files that `holdfast init` writes. The entity and its tests are compiled and run here as well.
        .target(
            name: "HoldfastStarter", path: "Sources/Programs/Starter", sources: ["Starter.swift"],
            resources: [
                "Container.txt", "Manifest.txt", "Program.swift", "Readme.txt", "Stock.swift", "StockFaultTests.swift",
                "StockTests.swift", "compose.yaml", "try.sh",
            ].map { .embedInCode("Package/\($0)") } + [.embedInCode("stock.schema.json")]),
        // What `client` prints: a program's types in other languages, and the code that all clients share.
        .target(
            name: "HoldfastClientWriter", dependencies: ["HoldfastEntities", "HoldfastJSON", "HoldfastSchemas"],
            path: "Sources/Programs/ClientWriter",
            resources: [.embedInCode("Runtime/client.py"), .embedInCode("Runtime/client.ts")]),
        // The command line, and the programs that use it: `holdfast`, applications and the examples.
        .target(
            name: "HoldfastCLI",
            dependencies: [
                "HoldfastProcesses", "HoldfastClientWriter", "HoldfastStarter", "HoldfastCrashTesting", "Holdfast",
                "HoldfastNode", "HoldfastOperations", "HoldfastGateway", "HoldfastTelemetry", "HoldfastJournal",
                "HoldfastEntities", "HoldfastPrimitives", "HoldfastJSON", "HoldfastDirectory", "HoldfastShards",
                "HoldfastRaft", "HoldfastEngine", "HoldfastLinearizability", "HoldfastSimulator", "HoldfastProtocol",
                .argumentParser, .product(name: "Yams", package: "Yams"),
                .coreMetrics, .logging,
                .serviceLifecycle, .product(name: "UnixSignals", package: "swift-service-lifecycle"),
            ], path: "Sources/Programs/CLI"),

        .executableTarget(
            name: "HoldfastBinary",
            dependencies: ["HoldfastCLI", "HoldfastCertificates", "HoldfastOperations", .argumentParser],
            path: "Sources/Programs/Holdfast"),
        .target(
            name: "HoldfastCommands", dependencies: ["HoldfastCLI", "Holdfast", .serviceLifecycle],
            path: "Sources/API/HoldfastCommands"),
        // Applications can copy Examples, with its imports. ExampleRuns demonstrates and tests it with real processes.
        .executableTarget(
            name: "HoldfastExamples",
            dependencies: [
                "Holdfast", "HoldfastCLI", "HoldfastCommands", "HoldfastOperations", "HoldfastProcesses",
                "HoldfastReadModels", "HoldfastTesting", "HoldfastWebhooks", .argumentParser, .logging,
            ], path: "Sources/Programs", exclude: ["CLI", "ClientWriter", "Holdfast", "Macros", "Starter"],
            sources: ["ExampleRuns", "Examples"]),

        // Generates an entity's names, lists and coding. Only packages that import it build swift-syntax.
        .macro(
            name: "HoldfastMacroPlugin",
            dependencies: [
                .product(name: "SwiftCompilerPlugin", package: "swift-syntax"),
                .product(name: "SwiftSyntaxMacros", package: "swift-syntax"),
            ],
            path: "Sources/Programs/Macros"),
        .target(
            name: "HoldfastMacros", dependencies: ["HoldfastClient", "HoldfastMacroPlugin"],
            path: "Sources/API/HoldfastMacros"),

        .target(name: "HoldfastHTTP", dependencies: ["HoldfastGateway"], path: "Sources/API/HoldfastHTTP"),
        // Effects as HTTP requests. Only packages that import it build its HTTP client.
        .target(
            name: "HoldfastWebhooks",
            dependencies: [
                "HoldfastNode", "HoldfastJSON", .product(name: "AsyncHTTPClient", package: "async-http-client"),
                .crypto, .nioCore, .product(name: "NIOHTTP1", package: "swift-nio"),
            ],
            path: "Sources/API/HoldfastWebhooks"),

        // Read models in SQLite. Only packages that import it build GRDB.
        .target(
            name: "HoldfastReadModels",
            dependencies: [
                "HoldfastEngine", "HoldfastEntities", "HoldfastNode", "HoldfastPrimitives",
                .product(name: "GRDB", package: "GRDB.swift"), .logging,
                .serviceLifecycle,
            ], path: "Sources/API/HoldfastReadModels"),
        // Read models in PostgreSQL, whose client library is loaded at run time.
        .target(
            name: "HoldfastPostgreSQL",
            dependencies: [
                "HoldfastEngine", "HoldfastEntities", "HoldfastNode", "HoldfastPrimitives", .logging, .serviceLifecycle,
            ], path: "Sources/API/HoldfastPostgreSQL"),

        // For applications' tests.
        .target(
            name: "HoldfastTesting",
            dependencies: [
                "HoldfastCrashTesting", "HoldfastDirectory", "HoldfastEngine", "HoldfastEntities", "HoldfastJSON",
                "HoldfastNode", "HoldfastPrimitives", "HoldfastProcesses", "HoldfastSchemas", "HoldfastShards",
                "HoldfastSimulator", .logging,
            ], path: "Sources/API/HoldfastTesting"),

        // The simulator without the command line, for tools/simulate.
        .executableTarget(name: "SimulatorRuns", dependencies: ["HoldfastSimulator"], path: "tools/simulator"),
        // The operations whose instructions tools/bench-guard counts.
        .executableTarget(
            name: "FixedWork",
            dependencies: [
                "HoldfastDirectory", "HoldfastEngine", "HoldfastEntities", "HoldfastJSON", "HoldfastJournal",
                "HoldfastPrimitives", "HoldfastShards",
            ], path: "tools/bench/FixedWork"),

        // The disk and SQLite alone, for tools/bench-peers.
        .executableTarget(
            name: "BenchLimits", dependencies: ["CHoldfastSQLite", "HoldfastJournal", "HoldfastPrimitives"],
            path: "tools/bench/Limits"),
        .executableTarget(
            name: "ReadModelBench",
            dependencies: ["Holdfast", "HoldfastPostgreSQL", "HoldfastReadModels", "CHoldfastSQLite"],
            path: "tools/bench/ReadModels"),

        // Expected texts in files, which an environment variable rewrites.
        .target(name: "Transcripts", path: "Tests/Support/Transcripts"),
        .testTarget(name: "PrimitivesTests", dependencies: ["HoldfastPrimitives"]),
        .testTarget(name: "JSONTests", dependencies: ["HoldfastJSON"]),
        .testTarget(name: "EntitiesTests", dependencies: ["HoldfastEntities"]),
        .testTarget(name: "ConsensusTests", dependencies: ["HoldfastRaft", "Transcripts"], exclude: ["Transcripts"]),
        .testTarget(
            name: "DirectoryTests", dependencies: ["HoldfastDirectory", "Transcripts"], exclude: ["Transcripts"]),
        .testTarget(name: "ShardsTests", dependencies: ["HoldfastShards", "Transcripts"], exclude: ["Transcripts"]),
        .testTarget(name: "EngineTests", dependencies: ["HoldfastEngine", "Transcripts"], exclude: ["Transcripts"]),
        .testTarget(name: "RequestsTests", dependencies: ["HoldfastRequests", "HoldfastEngine"]),
        // A simulated disk for the journal's tests, with errors and power cuts.
        .target(name: "CFaultyDisk", path: "Tests/Support/CFaultyDisk", linkerSettings: [.linkedLibrary("sqlite3")]),
        .testTarget(name: "JournalTests", dependencies: ["HoldfastJournal", "CFaultyDisk"], exclude: ["Golden"]),
        .testTarget(name: "TransportTests", dependencies: ["HoldfastTransport", "HoldfastCertificates", .nioEmbedded]),
        .testTarget(
            name: "NodeTests", dependencies: ["Holdfast", "HoldfastSchemas", "HoldfastWebhooks", .nioEmbedded]),
        .testTarget(name: "LinearizabilityTests", dependencies: ["HoldfastLinearizability"]),
        .testTarget(name: "OperationsTests", dependencies: ["HoldfastOperations"]),
        .testTarget(name: "ProcessesTests", dependencies: ["HoldfastProcesses"]),
        .testTarget(name: "TelemetryTests", dependencies: ["HoldfastTelemetry"]),
        .testTarget(
            name: "GatewayTests",
            dependencies: [
                "HoldfastGateway", .crypto, .product(name: "InMemoryLogging", package: "swift-log"),
                .product(name: "InMemoryTracing", package: "swift-distributed-tracing"),
            ]),
        // An application with a bug, run in its own processes.
        .target(name: "Fragile", dependencies: ["Holdfast"], path: "Tests/Support/Fragile"),
        .executableTarget(
            name: "FragileNode", dependencies: ["Fragile"], path: "Tests/Support/FragileNode"),
        // An application and its next version, whose accounts are those of the tutorial. The first has the example's.
        .executableTarget(
            name: "BankBefore",
            dependencies: ["HoldfastCommands", "HoldfastReadModels", "HoldfastWebhooks"],
            path: "Tests/Support/Bank/Before"),
        .executableTarget(
            name: "Bank", dependencies: ["HoldfastCommands", "HoldfastReadModels", "HoldfastWebhooks"],
            path: "Tests/Support/Bank/After"),
        .testTarget(name: "SimulatorTests", dependencies: ["HoldfastSimulator"]),
        .testTarget(name: "CrashTestingTests", dependencies: ["HoldfastCrashTesting"]),
        .testTarget(name: "HoldfastTestingTests", dependencies: ["HoldfastTesting", "Holdfast"]),
        .testTarget(name: "MacrosTests", dependencies: ["HoldfastMacros", "HoldfastTesting"]),
        .testTarget(
            name: "StarterTests", dependencies: ["Holdfast", "HoldfastTesting"],
            path: "Sources/Programs/Starter/Package",
            exclude: [
                "Container.txt", "Manifest.txt", "Program.swift", "Readme.txt", "StockFaultTests.swift", "compose.yaml",
                "try.sh",
            ],
            sources: ["Stock.swift", "StockTests.swift"]),
        .testTarget(name: "ReadModelsTests", dependencies: ["HoldfastReadModels", "HoldfastPostgreSQL"]),
        .testTarget(name: "ExamplesTests", dependencies: ["HoldfastExamples"]),
        .testTarget(name: "CLITests", dependencies: ["HoldfastBinary", "Transcripts"]),
        .testTarget(
            name: "EndToEndTests",
            dependencies: ["HoldfastBinary", "HoldfastExamples", "Bank", "BankBefore", "FragileNode", "Transcripts"],
            path: "Tests/EndToEnd", exclude: ["Transcripts"]),
    ]
)

/// Shared by the decoders' tests and the fuzzer.
let decoders: [Target.Dependency] = [
    "HoldfastRaft", "HoldfastDirectory", "HoldfastEngine", "HoldfastEntities", "HoldfastJSON", "HoldfastJournal",
    "HoldfastPrimitives", "HoldfastShards", "HoldfastTransport",
    "HoldfastGateway", .httpTypes,
    .nioCore,
]
// The same folder is a test suite and, for tools/fuzz, a program with libFuzzer.
if Context.environment["HOLDFAST_FUZZ"] == nil {
    package.targets.append(
        .testTarget(name: "FuzzTests", dependencies: decoders, path: "Tests/Fuzz", exclude: ["Main.swift", "Corpus"]))
} else {
    package.targets.append(
        .executableTarget(
            name: "fuzz", dependencies: decoders, path: "Tests/Fuzz", exclude: ["DecoderTests.swift", "Corpus"]))
}
// Only for `tools/bench-guard --macros`, as everything else is built without swift-syntax.
if Context.environment["HOLDFAST_MACROS"] != nil, let work = package.targets.first(where: { $0.name == "FixedWork" }) {
    work.dependencies.append("HoldfastMacros")
    work.swiftSettings = [.define("MACROS")]
}

// `HOLDFAST_TESTS=JournalTests,NodeTests swift build --product holdfastPackageTests` only builds these suites, in a third of the time.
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

// For tools/test-releases. Compiled as applications are: without package access or the features above.
for release in Context.environment["HOLDFAST_RELEASES"] == nil ? [] : ["010", "020"] {
    let products = ["Commands", "HTTP", "Macros", "Operations", "PostgreSQL", "ReadModels", "Testing", "Webhooks"]
        .map { Target.Dependency.target(name: "Holdfast" + $0) }
    let (api, examples, tests) = ("API\(release)", "Examples\(release)", "Examples\(release)Tests")
    package.targets += [
        .executableTarget(name: api, dependencies: products, path: "Tests/Releases/\(api)", packageAccess: false),
        .executableTarget(
            name: examples, dependencies: products, path: ".build/releases/\(examples)", packageAccess: false),
        .testTarget(
            name: tests, dependencies: [.target(name: examples)], path: ".build/releases/\(tests)", packageAccess: false
        ),
    ]
}

/// What several targets use of other packages.
extension Target.Dependency {
    static let argumentParser: Self = .product(name: "ArgumentParser", package: "swift-argument-parser")
    static let coreMetrics: Self = .product(name: "CoreMetrics", package: "swift-metrics")
    static let crypto: Self = .product(name: "Crypto", package: "swift-crypto")
    static let dequeModule: Self = .product(name: "DequeModule", package: "swift-collections")
    static let httpTypes: Self = .product(name: "HTTPTypes", package: "swift-http-types")
    static let logging: Self = .product(name: "Logging", package: "swift-log")
    static let nioCore: Self = .product(name: "NIOCore", package: "swift-nio")
    static let nioEmbedded: Self = .product(name: "NIOEmbedded", package: "swift-nio")
    static let nioPosix: Self = .product(name: "NIOPosix", package: "swift-nio")
    static let nioSSL: Self = .product(name: "NIOSSL", package: "swift-nio-ssl")
    static let serviceLifecycle: Self = .product(name: "ServiceLifecycle", package: "swift-service-lifecycle")
    static let tracing: Self = .product(name: "Tracing", package: "swift-distributed-tracing")
}
