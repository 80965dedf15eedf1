import Foundation
import HoldfastArchive
import HoldfastOperations
import Testing

/// What every store must do. It must be empty.
func checkContract(of store: any ObjectStore) async throws {
    #expect(try await store.list("") == [])
    #expect(try await store.get("missing/object") == nil)
    try await store.delete("missing/object")

    // Larger than the parts in which files are read and sent.
    let large = Array(repeatElement(Array(0...250 as ClosedRange<UInt8>), count: 9_000).joined())
    try await store.put("large", bytes: large)
    let tag = try await store.list("large").first?.tag
    try await store.put("large", bytes: large)
    #expect(await storeFailure { try await store.put("large", bytes: large.dropLast() + [0]) }?.code == "object-exists")
    #expect(try await store.get("large").map { Data($0) } == Data(large))
    #expect(try await store.list("large").first?.tag == tag && tag?.isEmpty == false)
    try await store.delete("large")
    #expect(try await store.get("large") == nil)

    let names = ["a/1", "a/10", "a/2/x", "a/2/y", "a/3", "ab", "b/empty", "c/ü &<+=%20"]
    func bytes(_ name: String) -> [UInt8] { name == "b/empty" ? [] : Array(name.utf8) }
    for name in names.reversed() { try await store.put(name, bytes: bytes(name)) }
    for name in names { #expect(try await store.get(name) == bytes(name)) }
    #expect(try await store.list("").map { "\($0.name) \($0.bytes)" } == names.map { "\($0) \(bytes($0).count)" })
    #expect(try await store.list("a/").map(\.name) == ["a/1", "a/10", "a/2/x", "a/2/y", "a/3"])
    #expect(try await store.list("a/1").map(\.name) == ["a/1", "a/10"])
    #expect(try await store.list("a/", after: "a/2/x").map(\.name) == ["a/2/y", "a/3"])
    #expect(try await store.list("a/", after: "a/11").map(\.name) == ["a/2/x", "a/2/y", "a/3"])
    #expect(try await store.list("a/", after: "a/1", limit: 3).map(\.name) == ["a/10", "a/2/x", "a/2/y"])
    #expect(try await store.list("d/") == [])
    for name in names { try await store.delete(name) }
    #expect(try await store.list("") == [])

    for name in ["../outside", "a//b", "/a", ""] {
        #expect(await storeFailure { try await store.delete(name) }?.code == "corrupt")
    }
}

func checkOneWriterWins(in store: any ObjectStore) async throws {
    let winners = await withTaskGroup(of: [UInt8].self) { group in
        for writer: UInt8 in 1...8 {
            group.addTask {
                guard let failure = await storeFailure(of: { try await store.put("a/b", bytes: [writer]) }) else {
                    return [writer]
                }
                #expect(failure.code == "object-exists", "\(failure.message)")
                return []
            }
        }
        return await group.reduce([], +)
    }
    #expect(try await store.get("a/b") == winners)
}

/// What `body` fails with; nil if it succeeds.
func storeFailure(of body: () async throws -> Void) async -> OperationFailure? {
    do { try await body() } catch { return .describing(error) }
    return nil
}

/// A temporary folder, which goes with this object.
final class StoreScratch: Sendable {
    let path = FileManager.default.temporaryDirectory.path + "/holdfast-store-" + UUID().uuidString

    init() throws { try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true) }
    deinit { try? FileManager.default.removeItem(atPath: path) }

    /// The path of a new file.
    func file(_ bytes: [UInt8]) throws -> String {
        let file = path + "/" + UUID().uuidString
        try Data(bytes).write(to: URL(fileURLWithPath: file))
        return file
    }
}
