import HoldfastDirectory
import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastEngine

/// The archive's lease and problem, and what nodes may trim.
@Suite(.queued) struct ArchiveWatchTests {
    private let one = Self.archiver("one")
    private let two = Self.archiver("two")
    private let archive = UniqueID.random()
    private let cluster: ThreeEngines

    init() throws { cluster = try ThreeEngines(KindRuntime(Counter.self), shards: 1) }

    private static func archiver(_ name: String) -> ArchiverIdentity {
        ArchiverIdentity(id: .random(), name: name, location: "/archive")
    }

    private var coordinator: Engine { get throws { try #require(cluster.running.first { $0.isCoordinator }) } }

    @discardableResult private func ask(_ request: ArchiveRequest) throws -> ArchiveAnswer {
        let token = cluster.ask(.cluster(.directory(try JSON.encode(request))), at: try coordinator.node)
        try cluster.pass(.milliseconds(50))
        guard case .document(let body)? = cluster.responses[token] else { throw LoneNode.Unanswered() }
        return try JSON.decode(ArchiveAnswer.self, from: body)
    }

    /// - Returns: the name of the archiver that has the lease afterwards.
    @discardableResult private func claim(_ archiver: ArchiverIdentity, _ progress: ArchiveProgress? = nil) throws
        -> String?
    {
        try ask(.claimArchive(archiver: archiver, progress: progress)).record.archiver?.name
    }

    private func begin() throws {
        try claim(one)
        try ask(.beginArchive(archive: archive, lease: 1))
    }

    private func problems() throws -> [String] { try coordinator.findArchiveProblems().map(\.message) }

    @Test func `what an archiver finds stays a problem until an archiver has looked again`() throws {
        try begin()
        var progress = ArchiveProgress(lease: 1, positions: [])
        (progress.problems, progress.restorable) = ([Problem(.archiveDamaged, nodes: [], "a hole")], 7)
        try claim(one, progress)
        try claim(one, ArchiveProgress(lease: 1, positions: []))
        #expect(try problems() == ["a hole"] && coordinator.health.archiveRestorable == 7)
        progress.problems = []
        try claim(one, progress)
        #expect(try problems() == [])
    }

    @Test func `renewals keep the lease and write nothing, and a silent archiver loses it`() throws {
        try begin()
        let entries = try coordinator.directoryReplica?.raft.lastIndex
        for _ in 1...10 {
            try cluster.pass(.seconds(2))
            #expect(try [claim(two), claim(one, ArchiveProgress(lease: 1, positions: []))] == ["one", "one"])
        }
        #expect(try coordinator.directoryReplica?.raft.lastIndex == entries && problems() == [])
        try cluster.pass(ArchiveRequest.leaseLength)
        #expect(try claim(two) == "two")
        // The first one cannot continue as if nothing had happened, even when the lease is free again.
        try ask(.releaseArchive(lease: 2))
        #expect(try [claim(one, ArchiveProgress(lease: 1)), claim(one)] == ["two", "one"])
        let directory = try #require(try coordinator.directory)
        #expect(directory.archiving.lease == 3 && directory.archiving.archive == archive)
        #expect(try JSON.decode(DirectoryState.self, from: JSON.encode(directory)) == directory)
    }

    @Test func `a new coordinator waits for a whole lease`() throws {
        try begin()
        cluster.kill(try coordinator.node.rawValue)
        try cluster.pass(.seconds(2))
        #expect(try claim(two) == "one")
        try cluster.pass(ArchiveRequest.leaseLength)
        #expect(try claim(two) == "two")
    }

    @Test func `an archiver that cannot reach the store yields, and the problem lasts until a round succeeds`() throws {
        try begin()
        for _ in 1...16 {
            try claim(one, ArchiveProgress(lease: 1, error: "the store is away"))
            try cluster.pass(.seconds(1))
        }
        #expect(try claim(two) == "two")
        #expect(try problems() == ["the archive /archive is at least 16 s behind: one: the store is away"])
        try claim(two, ArchiveProgress(lease: 2, positions: []))
        #expect(try problems() == [])
        try cluster.pass(.seconds(16))
        #expect(try problems() == ["the archive /archive is at least 16 s behind: no archiver runs"])
    }

    @Test func `an archive is stopped only when no archiver runs, and a second one is not begun`() throws {
        try begin()
        #expect(try ask(.beginArchive(archive: .random(), lease: 1)).record.archive == archive)
        #expect(try ask(.stopArchive(archive: archive)).record.archive == archive)
        try cluster.pass(.seconds(20))
        #expect(try ask(.stopArchive(archive: archive)).record.archive == nil)
        try cluster.pass(.seconds(1))
        #expect(try problems() == [])
        #expect(cluster.engines.allSatisfy { $0.lastArchived(of: $0.replica(GroupID(1))!) == nil })
    }

    @Test func `an archive is replaced only while somebody asks for that, and nodes trim nothing in between`() throws {
        try begin()
        let (new, request) = (UniqueID.random(), RoundRequest(id: .random(), purpose: .newArchive))
        #expect(try ask(.requestRound(request: request, groups: [])).openRequests == [request])
        try cluster.pass(ArchiveRequest.leaseLength)
        #expect(try ask(.beginArchive(archive: new, lease: 1)).record.archive == archive)
        try ask(.requestRound(request: request, groups: []))
        #expect(try ask(.beginArchive(archive: new, lease: 1)).record.archive == new)
        try cluster.pass(.seconds(1))
        #expect(cluster.engines.allSatisfy { $0.lastArchived(of: $0.replica(GroupID(1))!) == .zero })
        var progress = ArchiveProgress(lease: 1, positions: [])
        progress.doneRequests = [request.id]
        try claim(one, progress)
        #expect(try ask(.requestRound(request: request, groups: [])).openRequests == [])
    }

    @Test func `a new coordinator knows how far the archive goes, and for how long it is behind`() throws {
        try begin()
        var progress = ArchiveProgress(lease: 1, positions: [])
        progress.restorable = 7
        try claim(one, progress)
        try cluster.pass(.seconds(300))
        let answer = try ask(.archivePositions(groups: []))
        for engine in cluster.engines { engine.noteArchived(answer) }
        cluster.kill(try coordinator.node.rawValue)
        try cluster.pass(.seconds(5))
        #expect(try problems().first?.hasPrefix("the archive /archive is at least 30") == true)
        #expect(try coordinator.health.archiveRestorable == 7)
    }

    @Test func `nodes trust only positions in the cluster's archive and in the history of their log`() throws {
        try begin()
        try cluster.pass(.seconds(1))
        let (engine, group) = (cluster.engines[2], GroupID(1))
        let replica = try #require(engine.replica(group))
        func archived(_ archive: UniqueID, _ term: Term) -> LogIndex? {
            var answer = ArchiveAnswer(
                record: ArchiveRecord(), positions: [ArchivePosition(group: group, index: LogIndex(999), term: term)])
            answer.record.archive = archive
            engine.noteArchived(answer)
            return engine.lastArchived(of: replica)
        }
        #expect(engine.groupsAwaitingArchive.sorted() == [.directory, group])
        #expect(archived(.random(), replica.raft.term) == .zero)
        #expect(archived(archive, replica.raft.term) == replica.raft.commit)

        // As in a recovery, after which the archived entries may be gone.
        let alone = Configuration(voters: [engine.node], learners: [])
        engine.step(replica) { raft, outputs in
            raft.freeze(epoch: 1, now: engine.now, into: &outputs)
            raft.takeOver(epoch: 1, members: alone, record: nil, now: engine.now, into: &outputs)
        }
        replica.retention = Retention()
        #expect(archived(archive, Term(5)) == .zero)
        #expect(archived(archive, Term(epoch: 1)) == replica.raft.commit)
    }
}
