import Foundation
import HoldfastEntities
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import TestSupport
import Testing

@testable import HoldfastArchive

/// An object counts as intact only after it has been read, and every listing is compared with that record.
@Suite(.queued, .endsIfHung) struct ArchiveCheckTests {
    private func archiveThreeRounds(_ test: ArchivedNode, to store: WatchedStore? = nil) async throws -> Archiver {
        let archiver = test.archiver(to: store) { $0.roundsPerMerge = 1_000 }
        for _ in 0..<3 {
            try await test.add()
            try await archiver.round()
        }
        return archiver
    }

    private func truncate(_ name: String, of test: ArchivedNode) throws {
        let file = URL(filePath: "\(test.path)/\(name)")
        try Data(contentsOf: file).dropLast(5).write(to: file)
    }

    @Test(arguments: [false, true])
    func `the status reports a truncated piece, and a wait repairs it`(wasChecked: Bool) async throws {
        try await ArchivedNode.run { test in
            let archiver = try await archiveThreeRounds(test)
            if wasChecked { #expect(await archiver.keepUp()) }
            let name = try await test.objects("log/")[1]
            try truncate(name, of: test)
            #expect(try await test.archive.status().problems == ["\(name) is cut short or altered"])
            try await archiver.round(for: [.wait])
            #expect(await archiver.problemTypes == [.archiveDamaged])
            #expect(try await test.restored() == [3])
            #expect(await archiver.keepUp())
            #expect(try await test.objects().contains(name), "no other piece has its rounds")
        }
    }

    @Test func `a wait and the status do not read checked pieces again`() async throws {
        try await ArchivedNode.run { test in
            let store = WatchedStore(test.path)
            let archiver = try await archiveThreeRounds(test, to: store)
            let name = try await test.objects("log/")[1]
            for _ in 0..<2 { try await archiver.round(for: [.wait]) }
            #expect(await archiver.keepUp())
            _ = try await Archive.open(store).status()
            #expect(store.names(.get).count { $0 == name } == 1)
        }
    }

    @Test(arguments: [false, true])
    func `an archive without a record is continued at once, and read by the upkeep or a wait`(waits: Bool) async throws
    {
        try await ArchivedNode.run { test in
            _ = try await archiveThreeRounds(test)
            for record in try await test.objects("sizes/") { try test.lose(record) }
            let (name, store) = (try await test.objects("log/")[1], WatchedStore(test.path))
            try truncate(name, of: test)
            let next = test.archiver(to: store) { $0.roundsPerMerge = 1_000 }
            try await next.round()
            #expect(!store.names(.get).contains(name))
            if !waits { #expect(await next.keepUp()) }
            try await next.round(for: waits ? [.wait] : [])
            #expect(try await test.restored() == [3])
        }
    }

    /// The piece of the log is replaced by a merge, and the part of the snapshot by an erasure.
    @Test(arguments: ["log/", "parts/"], [true, false])
    func `a truncated leftover of a copy is deleted only if its replacement is intact`(prefix: String, isIntact: Bool)
        async throws
    {
        try await ArchivedNode.run(retaining: 20) { test in
            try await test.add(35, to: "alice")
            try await test.awaitTrimming(through: 17, of: "alice")
            let first = test.archiver()
            try await first.round()
            try await test.add(to: "alice")
            try await first.round()
            let (store, name) = (FolderStore(test.path), try #require(try await test.objects(prefix).last))
            let leftover = Array(try #require(try await store.get(name)).dropLast(5))
            _ = try await test.wallets["alice"].erase()
            try await first.round()
            #expect(await first.keepUp())
            if !isIntact { for other in try await test.objects(prefix) { try test.alter(other) } }
            try await store.put(name, bytes: leftover)
            try #require(test.hasBytes("alice", in: test.path))
            #expect(try await test.archive.verify().problems.isEmpty == isIntact)

            let next = test.archiver()
            try await next.round()
            #expect(await next.keepUp())
            #expect(try await test.objects().contains(name) != isIntact)
            guard isIntact else { return }
            #expect(!test.hasBytes("alice", in: test.path))
            #expect(await next.problemTypes == [])
            let status = try await test.archive.verify()
            #expect(status.problems == [] && status.pendingErasures == 0 && status.histories.count == 1)
        }
    }
}
