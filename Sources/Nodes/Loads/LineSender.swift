import HoldfastJSON
import HoldfastLedger
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol

/// Sends the lines of one step of a load, many at a time.
struct LineSender: Sendable {
    let cluster: Cluster
    let target: LoadTarget
    /// The id of the load, from which lines without a key get theirs.
    let load: String
    /// Before every attempt to send these lines. A shard refuses a line if it has forgotten keys since then.
    let position: FeedPosition
    let timeout: Duration
    /// Whether the kind has tags.
    var isTagged = false

    struct Item: Sendable {
        /// Among the file's commands, from 0.
        var index: Int
        var line: LoadLine
    }

    /// Lines without a key of their own that had taken effect before are in no member.
    struct Outcome: Sendable {
        var applied = 0
        var refused: [(index: Int, line: LoadLine, reason: String)] = []
        /// Their entity has seen their own key before.
        var repeatedKeys: [Item] = []
        /// Their shard does not know whether they have taken effect.
        var doubtful: [Item] = []
        /// Their ledger has accepted them, but a change of their `also` was refused or dropped.
        var undelivered: [(index: Int, line: LoadLine, reason: String)] = []
        /// It is not known whether their `also` was accepted.
        var unconfirmed: [(line: LoadLine, reason: String)] = []
        var entries = NewestEntries()
        /// Why some lines have no answer.
        var failure: Failure?
    }

    static let pause = Duration.milliseconds(200)
    /// Several, so that the nodes have work while the last answers of one lane are on their way.
    private static let lanes = 4
    private static let requestsPerCall = 512

    /// - Parameter stopsAtDoubt: whether an entity's later lines must wait for a line in doubt.
    func send(_ items: [Item], stopsAtDoubt: Bool) async -> Outcome {
        var lanes = [[Item]](repeating: [], count: Self.lanes)
        for item in items { lanes[Int(Checksum.xxh64(item.line.id, seed: 1) % UInt64(Self.lanes))].append(item) }
        return await withTaskGroup(of: Outcome.self) { group in
            for lane in lanes { group.addTask { await send(lane: lane, stopsAtDoubt: stopsAtDoubt) } }
            var total = Outcome()
            for await outcome in group {
                total.applied += outcome.applied
                total.refused += outcome.refused
                total.repeatedKeys += outcome.repeatedKeys
                total.doubtful += outcome.doubtful
                total.undelivered += outcome.undelivered
                total.unconfirmed += outcome.unconfirmed
                for (shard, cursor) in outcome.entries.all { total.entries.add(cursor, in: shard) }
                total.failure = total.failure ?? outcome.failure
            }
            return total
        }
    }

    /// The line's own key, or one that follows from the load and the line's place in it.
    func key(of item: Item) -> [UInt8] {
        item.line.key.isEmpty ? Array("load-\(Substring(load.utf8.prefix(16)))-\(item.index + 1)".utf8) : item.line.key
    }

    private func send(lane: [Item], stopsAtDoubt: Bool) async -> Outcome {
        var outcome = Outcome()
        for round in target.needsOrder ? Self.rounds(of: lane) : [lane] {
            for start in stride(from: 0, to: round.count, by: Self.requestsPerCall) {
                let commits = await settle(Array(round[start...].prefix(Self.requestsPerCall)), &outcome)
                if outcome.failure != nil { return outcome }
                for (item, commit) in commits {
                    outcome.entries.add(LogCursor(index: commit.index, term: commit.term), in: Int(commit.shard))
                    if target.isLedger { await confirmChanges(of: item, commit, &outcome) }
                }
            }
            if stopsAtDoubt, !outcome.doubtful.isEmpty { break }
        }
        return outcome
    }

    /// Each entity's first line, then each one's second, and so on. After a failover, a line could overtake an earlier
    /// one that was under way with it.
    static func rounds(of items: [Item]) -> [[Item]] {
        var rounds: [[Item]] = []
        var counts: [[UInt8]: Int] = [:]
        for item in items {
            let round = counts[item.line.id, default: 0]
            counts[item.line.id] = round + 1
            if round == rounds.count { rounds.append([]) }
            rounds[round].append(item)
        }
        return rounds
    }

    private func settle(_ items: [Item], _ outcome: inout Outcome) async -> [(Item, Committed)] {
        var commits: [(Item, Committed)] = []
        let deadline = ContinuousClock.now + timeout
        var open = items
        while true {
            let responses = await cluster.perform(together: open.map(request), timeout: deadline - .now)
            var again: [Item] = []
            var trouble: Failure?
            for (item, response) in zip(open, responses) {
                if case .committed(let commit) = response { commits.append((item, commit)) }
                switch response {
                case .committed, .answered:
                    if !response.isReplayed {
                        outcome.applied += 1
                    } else if !item.line.key.isEmpty {
                        outcome.repeatedKeys.append(item)
                    }
                case .refused(let refusal):
                    let isOld = response.isReplayed && !item.line.key.isEmpty
                    let start = isOld ? warning + "refused before under this key, and perhaps corrected since: " : ""
                    outcome.refused.append((item.index, item.line, start + refusal.message))
                case .failed(let failed) where failed.failure.code == .sessionExpired: outcome.doubtful.append(item)
                case .failed(let failed) where failed.outcome != .invalid:
                    again.append(item)
                    trouble = failed.failure
                case .failed(let failed) where failed.failure.code == .conflict && target.options.makesKeys:
                    outcome.refused.append((item.index, item.line, warning + Self.revision))
                case .failed(let failed) where Self.faultsOfLines.contains(failed.failure.code):
                    let start = failed.failure.code == .erased ? warning : ""
                    outcome.refused.append((item.index, item.line, start + failed.failure.message))
                case .failed(let failed): outcome.failure = failed.failure
                case .document: outcome.failure = .unexpectedAnswer
                }
            }
            guard let trouble, outcome.failure == nil else { return commits }
            // The client gives up at once if a majority is missing; a load waits for it to return.
            guard deadline - .now > Self.pause * 2 else {
                outcome.failure = trouble
                return commits
            }
            try? await Task.sleep(for: Self.pause)
            open = again
        }
    }

    /// Waits for a line's `also`. A ledger lists only its newest refused changes, so its next line must wait too.
    private func confirmChanges(of item: Item, _ commit: Committed, _ outcome: inout Outcome) async {
        let (index, line) = (item.index, item.line)
        guard (try? JSONValue.parse(line.payload))?["also"] != nil else { return }
        let ledgers = EntityCollection<Ledger>(channel: cluster, timeout: timeout)
        do throws(Failure) {
            // A receiver that is away must not cost every line the whole time.
            let end = try await cluster.waitForFlow(
                of: line.id, in: ShardID(kind: target.kind, number: Int(commit.shard)), at: commit.index,
                timeout: outcome.unconfirmed.isEmpty ? timeout : .zero)
            let list = try await ledgers[String(decoding: line.id, as: UTF8.self)].ask(
                Ledger.UndeliveredChanges(of: commit.revision))
            if !list.undelivered.isEmpty {
                outcome.undelivered.append((index, line, list.undelivered.map(\.description).joined(separator: "; ")))
            } else if end.hasDrops == true {
                outcome.undelivered.append(
                    (index, line, "an operator dropped a change of its `also` with `outbox drop`"))
            } else if !list.complete {
                outcome.unconfirmed.append((line, "the ledger no longer lists its refused changes"))
            }
        } catch {
            outcome.unconfirmed.append((line, error.message))
        }
    }

    /// Unlike a line's own key, one that was made does not protect it in the file of refused lines.
    private var warning: String { target.options.makesKeys ? RefusedLines.warning : "" }

    private static let revision =
        "this row was sent before with other values, and the new ones have not counted. If it was revised, load the "
        + "difference, once"

    /// Failures that concern one line, so that the load goes on.
    private static let faultsOfLines: Set<Failure.Code> = [
        .conflict, .erased, .fatal, .malformed, .tooLarge, .unknownMember, .unstorable,
    ]

    private func request(for item: Item) -> Request {
        let payload = target.isBuiltIn ? item.line.payload : JSON.markedAsExternal(item.line.payload)
        var command = EntityCommand(
            kind: target.kind, entity: item.line.id, name: target.command, payload: payload,
            request: .key(key(of: item)))
        let shard = Sharding(shards: position.cursors.count, isTagged: isTagged).shard(of: item.line.id)
        command.firstSentAfter = position.cursors[shard]?.index ?? .zero
        return .command(command)
    }
}
