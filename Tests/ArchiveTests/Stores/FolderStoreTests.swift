import Foundation
import HoldfastOperations
import TestSupport
import Testing

@testable import HoldfastArchive

@Suite(.queued) final class FolderStoreTests: Sendable {
    let scratch: StoreScratch
    let folder: String
    let store: any ObjectStore

    init() async throws {
        scratch = try StoreScratch()
        folder = scratch.path + "/backups/archive"
        store = try await StoreLocation(folder).open(creating: true)
    }

    @Test func `a folder does what every store must, and keeps no empty folders`() async throws {
        try await checkContract(of: store)
        #expect(try FileManager.default.subpathsOfDirectory(atPath: folder) == [".drafts"])
    }

    @Test func `names are listed in the order of their bytes, across folders`() async throws {
        let names = ["a-b", "a/b", "a0"]
        for name in names { try await store.put(name, bytes: []) }
        #expect(try await store.list("a").map(\.name) == names)
        #expect(try await store.list("", after: "a-b", limit: 1).map(\.name) == ["a/b"])
    }

    @Test func `of several writers of one name exactly one succeeds`() async throws {
        try await checkOneWriterWins(in: store)
    }

    @Test func `a put that fails halfway leaves nothing`() async throws {
        try await store.put("a", bytes: [])
        #expect(await storeFailure { try await store.put("a/b", bytes: [1]) } != nil)
        #expect(try FileManager.default.subpathsOfDirectory(atPath: folder).sorted() == [".drafts", "a"])
    }

    @Test func `a call that hangs is given up`() async throws {
        // Opening a named pipe waits for its other end.
        try #require(mkfifo(folder + "/pipe", 0o600) == 0)
        var impatient = FolderStore(folder)
        impatient.silence = .milliseconds(50)
        let failure = await storeFailure { _ = try await impatient.get("pipe") }
        #expect(failure?.message.contains("does not respond") == true)
        close(open(folder + "/pipe", O_WRONLY))
    }

    @Test func `objects are for their owner, or for the group of a folder that is shared`() async throws {
        func mode(_ name: String) -> mode_t? { Paths.status(of: folder + "/" + name).map { $0.st_mode & 0o777 } }
        try await store.put("a/b", bytes: [])
        try #require(chmod(folder, 0o2770) == 0)
        try await store.put("c/d", bytes: [])
        #expect([mode("a/b"), mode("c"), mode("c/d")] == [0o600, 0o770, 0o660])
    }

    @Test func `the draft of a killed writer is no object, and goes once it is old`() async throws {
        try await store.put("first", bytes: [])
        for (name, age) in [("old", 3_600.0), ("new", 0)] {
            let path = folder + "/.drafts/" + name
            try Data([1]).write(to: URL(fileURLWithPath: path))
            try FileManager.default.setAttributes([.modificationDate: Date() - age], ofItemAtPath: path)
        }
        #expect(try await store.list("").map(\.name) == ["first"])
        try await store.put("second", bytes: [])
        #expect(try FileManager.default.contentsOfDirectory(atPath: folder + "/.drafts") == ["new"])
    }

    @Test func `a folder that vanishes is away, not empty, and is not created again`() async throws {
        try await store.put("a/b", bytes: [1])
        try FileManager.default.moveItem(atPath: folder, toPath: folder + "-away")
        #expect(await storeFailure { _ = try await store.list("") }?.code == "store-unavailable")
        #expect(await storeFailure { _ = try await store.get("a/b") }?.code == "store-unavailable")
        #expect(await storeFailure { try await store.delete("a/b") }?.code == "store-unavailable")
        #expect(await storeFailure { try await store.put("a/c", bytes: []) }?.code == "store-unavailable")
        #expect(await storeFailure { _ = try await StoreLocation(folder).open() }?.code == "not-found")
        try FileManager.default.moveItem(atPath: folder + "-away", toPath: folder)
        #expect(try await store.get("a/b") == [1])
    }

    @Test(arguments: [
        "", "s3://", "s3:///prefix", "https://host/bucket", "s3://id:hunter2@bucket", "s3://b?key=hunter2",
    ])
    func `a malformed address is refused, and no password in it is shown`(address: String) async throws {
        let failure = try #require(await storeFailure { _ = try StoreLocation(address) })
        #expect(failure.kind == .usage && failure.message.contains("s3://BUCKET/PREFIX"))
        #expect(!failure.message.contains("hunter2"))
    }

    @Test func `options of S3 are not ignored for a folder`() async {
        #expect(await storeFailure { _ = try StoreLocation(folder, s3: S3Options(region: "eu")) }?.kind == .usage)
    }
}
