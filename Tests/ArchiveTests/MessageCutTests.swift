import Foundation
import HoldfastEntities
import HoldfastJournal
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastArchive

/// Messages between entities are neither lost nor doubled, although the archiver never pauses the shards.
@Suite(.queued, .endsIfHung) struct MessageCutTests {
    /// One id in each shard.
    private let ids = (0..<2).map { shard in
        (0...).lazy.map { "w\($0)" }.first { (try? EntityID($0).shard(of: 2)) == shard }!
    }

    @Test func `money is conserved in restores of a cluster that was archived under load`() async throws {
        try await ArchivedNode.run { test in
            let (archiver, wallets, ids) = (test.archiver(), test.wallets, ids)
            let load = (0..<4).map { caller in
                Task {
                    while !Task.isCancelled {
                        _ = try? await wallets[ids[caller % 2]].send(Wallet.Pay(to: ids[1 - caller % 2]))
                    }
                }
            }
            var copies: [FolderStore] = []
            for round in 0..<4 {
                try await test.add(to: "other")
                try await archiver.round()
                copies.append(FolderStore(test.folder + "/copy\(round)"))
                try FileManager.default.copyItem(atPath: test.path, toPath: copies[round].address)
            }
            for task in load { task.cancel() }
            for task in load { await task.value }
            for (round, copy) in copies.enumerated() {
                let balances = try await test.restored(ids + ["other"], from: copy)
                #expect(balances[0] + balances[1] == 0 && balances[2] == round + 1)
            }
        }
    }

    @Test func `no end lies inside an atomic request`() async throws {
        try await ArchivedNode.run(isTagged: true) { test in
            let tag = try #require((0...).lazy.map { "@t\($0)" }.first { (try? EntityID($0).shard(of: 2)) == 0 })
            let (paid, _, last) = try await test.wallets.atomically(
                .send(Wallet.Pay(to: ids[1]), to: "a:\(tag)"), .send(Wallet.Add(amount: 1), to: "b:\(tag)"),
                .send(Wallet.Add(amount: 1), to: "c:\(tag)"))
            try await test.wallets["a:\(tag)"].wait(for: paid, timeout: hangLimit)
            try await test.archiver().round()
            let reader = try JournalReader(file: try await test.archive.writeJournal(in: test.folder + "/draft").path)
            defer { reader.close() }
            let shards = try reader.shards().filter { $0.group != .directory }
            let sender = shards[0].group

            // The receiver has the message of the first command, so the sender needs the whole request.
            var cut = MessageCut(reader)
            for (shard, end) in zip(shards, [paid.index.previous, shards[1].lastIndex]) {
                cut.add(shard.group, name: shard.shard, base: .zero, end: end, last: shard.lastIndex)
            }
            try cut.completeMessages()
            #expect(cut.ends[sender] == last.index)

            // An archive that lacks the last command gives none of them, even with --partial.
            var run = Run(sender, name: shards[0].shard, after: LogPlace())
            for entry in try reader.entries(sender, from: LogIndex(1), through: last.index.previous, bytesMax: .max)
                .entries
            { _ = run.append(entry) }
            let file = try JournalFile.openRecovered(directory: test.folder + "/partial")
            var draft = try JournalDraft(file, in: test.folder + "/partial", of: .random())
            _ = try draft.add([run])
            let ends = try draft.finish(at: [sender: last.index.previous], erasing: [:]).ends
            #expect(ends == [shards[0].shard: paid.index.previous.rawValue])
            try file.close()
        }
    }

    /// Such ends result from clocks that differ.
    @Test func `ends on both sides of a message move forward as little as possible`() async throws {
        try await ArchivedNode.run { test in
            for _ in 0..<2 {
                try await test.wallets[ids[0]].send(Wallet.Pay(to: ids[1]))
                while try await !test.node.questions(about: "wallet").work().isEmpty {
                    try await Task.sleep(for: .milliseconds(10))
                }
            }
            try await test.archiver().round()
            let reader = try JournalReader(file: try await test.archive.writeJournal(in: test.folder + "/draft").path)
            defer { reader.close() }
            let shards = try reader.shards().filter { $0.group != .directory }
            // After two entries without a command, the sender has: sent, done, sent, done. The receiver has both messages.
            try #require(shards.map(\.lastIndex.rawValue) == [6, 4])
            func completed(_ ends: UInt64...) throws -> [UInt64?] {
                var cut = MessageCut(reader)
                for (shard, end) in zip(shards, ends) {
                    cut.add(shard.group, name: shard.shard, base: .zero, end: LogIndex(end), last: shard.lastIndex)
                }
                try cut.completeMessages()
                return shards.map { cut.ends[$0.group]?.rawValue }
            }
            #expect(try completed(3, 2) == [3, 2])
            #expect(try completed(2, 3) == [3, 3])
            #expect(try completed(4, 2) == [4, 3])
            #expect(try completed(2, 4) == [5, 4])
            #expect(try completed(6, 2) == [6, 4])
        }
    }
}
