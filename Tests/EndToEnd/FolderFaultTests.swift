import CHoldfastSQLite
import Foundation
import HoldfastJournal
import HoldfastProcesses
import TestSupport
import Testing

extension EndToEnd {
    /// Kills at certain points of the journal's work, flipped bits, old copies, and other programs in the folder.
    @Suite struct FolderFaults {
        @Test(
            arguments: EndToEnd.cases(
                ["birth:1", "before-commit:1"],
                long: ["migration:1", "opened:1", "database-write:1", "database-write:5", "wal-write:2", "committed:1"])
        )
        func `a node that dies at any point of its first start can start again`(point: String) async throws {
            try await Stage.run { stage in
                var launch = try stage.launch("node1")
                launch.environment["HOLDFAST_KILL_POINT"] = point
                let dying = try stage.begin(launch)
                #expect(await dying.waitForExit(timeout: hangLimit) == .signal(9), "\(dying.endOfLog())")
                launch.environment = [:]
                let node = try await stage.start(launch)
                #expect(try await stage.increment("alice", by: 3, at: node).line == "3")
            }
        }

        @Test func `answered commands survive a crash before, during and after a commit`() async throws {
            try await Stage.run { stage in
                var node = try await stage.startOne()
                #expect(try await stage.increment("alice", by: 10, at: node).line == "10")
                await node.stop()
                var expected = 10
                for (position, point) in ["committed:14", "before-commit:14", "wal-write:40"].enumerated() {
                    var launch = node.launch
                    launch.environment["HOLDFAST_KILL_POINT"] = point
                    let dying = try await stage.start(launch)
                    // Increments until the node is killed. The last one gets no answer and is repeated with its id.
                    var number = 0
                    while dying.process.exit == nil, number < 100 {
                        number += 1
                        expected += 1
                        let increment = ["counter", "increment", "alice", "--request-id", "r\(position)-\(number)"]
                        let result = try await withGrowingTimeout { timeout in
                            try await stage.run(increment + ["--timeout", timeout.argument], at: dying)
                        } until: {
                            $0.exit == .code(0) || dying.process.exit != nil
                        }
                        guard result.exit == .code(0) else { break }
                        #expect(result.line == "\(expected)")
                    }
                    #expect(await dying.waitForExit() == .signal(9), "\(point)")
                    node = try await stage.start(node.launch)
                    let again = try await stage.increment("alice", by: 1, requestID: "r\(position)-\(number)", at: node)
                    #expect(again.line == "\(expected)", "\(point): \(again)")
                    #expect(try await stage.get("alice", at: node).line == "\(expected)")
                    await node.stop()
                }
            }
        }

        @Test func `a bit flipped in the WAL of a killed node keeps it from serving`() async throws {
            try await Stage.run { stage in
                let node = try await stage.startOne()
                for _ in 0..<5 { _ = try await stage.increment("alice", by: 1, at: node) }
                node.kill()
                _ = await node.waitForExit()
                let wal = node.launch.data + "/journal.db-wal"
                var bytes = try stage.content(wal)
                bytes[32 + 24 + 5_000] ^= 4
                try bytes.write(to: URL(fileURLWithPath: wal))
                let verify = try await stage.run(["journal", "verify", "--data", node.launch.data])
                #expect(verify.exit == .code(74) && "\(verify)".contains("write-ahead log"), "\(verify)")
                let damaged = try stage.begin(node.launch)
                #expect(await damaged.waitForExit(timeout: hangLimit) == .code(74))
                #expect(damaged.endOfLog().contains("write-ahead log"), "\(damaged.endOfLog())")
                #expect(!damaged.isReady)
            }
        }

        /// `starts`: how often the copy was started before, without contact to other nodes. Its start counter then
        /// equals the original's or is higher.
        @Test(arguments: EndToEnd.cases([3], long: [0]))
        func `an old copy of a folder is refused, and the node comes back with an empty one`(starts: Int) async throws {
            try await Stage.run { stage in
                let nodes = try await stage.startThree()
                for number in 0..<5 { _ = try await stage.increment("c\(number)", by: 1, at: nodes[0]) }
                let (victim, others) = (nodes[2], nodes[0].address)
                victim.kill()
                _ = await victim.waitForExit()
                let (data, copy) = (victim.launch.data, victim.launch.data + ".old")
                try FileManager.default.copyItem(atPath: data, toPath: copy)
                let second = try await stage.restart(victim)
                for number in 0..<5 { _ = try await stage.increment("c\(number)", by: 1, at: nodes[0]) }
                second.kill()
                _ = await second.waitForExit()
                try FileManager.default.removeItem(atPath: data)
                try FileManager.default.moveItem(atPath: copy, toPath: data)
                for _ in 0..<starts { try JournalFile.open(directory: data).close() }
                let clone = try stage.begin(victim.launch)
                #expect(await clone.waitForExit(timeout: hangLimit) == .code(74), "\(clone.endOfLog())")
                try FileManager.default.removeItem(atPath: data)
                var launch = victim.launch
                launch.name = "node4"
                launch.seeds = [others]
                let fresh = try await stage.start(launch)
                for number in 0..<5 { #expect(try await stage.get("c\(number)", at: fresh).line == "2") }
            }
        }

        /// `isBusy`: whether clients send increments meanwhile.
        @Test(
            arguments: EndToEnd.cases(
                [("rm -rf", true), ("mv", false), ("rm journal.db-wal", true), ("truncate journal.db", false)],
                long: [("rm -rf", false), ("mv", true), ("rm journal.db", false), ("rm lock", false)]))
        func `a node whose folder goes away acknowledges nothing more, and stops with 74`(change: String, isBusy: Bool)
            async throws
        {
            try await Stage.run { stage in
                let node = try await stage.startOne()
                let data = node.launch.data
                #expect(try await stage.increment("alice", by: 1, at: node).line == "1")
                switch change {
                case "rm -rf": try FileManager.default.removeItem(atPath: data)
                case "mv": try FileManager.default.moveItem(atPath: data, toPath: data + ".moved")
                case "rm journal.db": try FileManager.default.removeItem(atPath: data + "/journal.db")
                case "rm journal.db-wal": try FileManager.default.removeItem(atPath: data + "/journal.db-wal")
                case "rm lock": try FileManager.default.removeItem(atPath: data + "/lock")
                default: #expect(truncate(data + "/journal.db", 0) == 0)
                }
                if isBusy {
                    let result = try await stage.run(["counter", "increment", "alice", "--timeout", "1"], at: node)
                    #expect(result.exit != .code(0), "\(result)")
                }
                #expect(await node.waitForExit(timeout: hangLimit) == .code(74), "\(node.endOfLog())")
                #expect(node.endOfLog().contains("has changed under the running node"), "\(node.endOfLog())")
                guard change == "mv" else { return }
                // The moved folder contains everything that was acknowledged.
                try FileManager.default.moveItem(atPath: data + ".moved", toPath: data)
                let again = try await stage.start(node.launch)
                #expect(try await stage.get("alice", at: again).line == "1")
            }
        }

        @Test func `another program's write lock or read transaction does not block the node permanently`() async throws
        {
            try await Stage.run { stage in
                let node = try await stage.startOne()
                #expect(try await stage.increment("alice", by: 1, at: node).line == "1")
                let (reader, locker) = (try open(node), try open(node))
                #expect(sqlite3_exec(reader, "BEGIN; SELECT count(*) FROM journal", nil, nil, nil) == SQLITE_OK)
                #expect(try await stage.increment("alice", by: 1, at: node).line == "2")
                #expect(sqlite3_exec(locker, "BEGIN IMMEDIATE", nil, nil, nil) == SQLITE_OK)
                let waiting = try ChildProcess.start(
                    ChildProcess.Launch(
                        executable: Stage.executable,
                        arguments: ["counter", "increment", "alice", "--request-id", "r", "--connect", node.address],
                        errorFile: stage.folder + "/waiting.err"))
                // Longer than the node's time-out for locks.
                try await Task.sleep(for: .seconds(3))
                #expect(sqlite3_exec(locker, "ROLLBACK", nil, nil, nil) == SQLITE_OK)
                #expect(await waiting.waitForExit(timeout: hangLimit) != nil)
                #expect(try await stage.increment("alice", by: 1, requestID: "r", at: node).line == "3")
                sqlite3_close(locker)
                sqlite3_close(reader)
                #expect(node.process.exit == nil)
            }
        }

        private func open(_ node: ChildNode) throws -> OpaquePointer? {
            var connection: OpaquePointer?
            #expect(sqlite3_open(node.launch.data + "/journal.db", &connection) == SQLITE_OK)
            sqlite3_busy_timeout(connection, 5_000)
            return connection
        }
    }
}
