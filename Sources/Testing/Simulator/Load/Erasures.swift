internal import HoldfastDirectory
internal import HoldfastEngine
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastRaft
internal import HoldfastShards

/// An entity that is created to be erased, and its next step.
final class Erasure {
    enum Stage: Hashable {
        /// The number of commands that are still to be sent, each with its own key.
        case using(Int)
        /// Sets a timer that is due at about the time of the erasure.
        case reminding
        /// One entity's timer is looked up and dropped at about the time that it is due. Only one of the two may happen.
        case listing
        case dropping(work: UInt64)
        /// Nil if the drop's outcome is unknown.
        case checkingDrop(hasRung: Bool?)
        case tracing
        case erasing
        /// A retry of the first command must not take effect.
        case retrying
        case reading
        /// Creates the entity again, whose revisions continue.
        case reviving
        /// A late copy of the request must not erase the new entity.
        case repeating
        case done
    }

    let number: Int
    var stage: Stage
    /// The highest revision that an answer had before the erasure.
    var lastSeen: UInt64 = 0
    var receipt: ErasureReceipt?
    var traces: [UInt8] = []
    /// Gifts that are still to race against the erasure.
    var gifts = 2
    var isRevived = false
    var dropsSent = 0

    /// The number of the entity whose timer is dropped.
    static let dropping = 3

    init(number: Int, commands: Int) {
        self.number = number
        stage = .using(commands)
    }

    var name: String { "\(Simulation.erasablePrefix)\(number)" }
}

/// Erases entities under every fault: their data must not be on any disk afterwards, and all replicas must have the
/// same state.
extension Simulation {
    static let erasablePrefix = "gone"

    func startErasures() {
        guard scenario.load == .purses else { return }
        for number in 0...Erasure.dropping {
            erasures.append(Erasure(number: number, commands: Int.random(in: 1...4, using: &generator)))
            after(span(800, 3_500)) { $0.operatorTasks.ask(.erase(number)) }
        }
    }

    func request(for erasure: Erasure) -> Request? {
        guard let kind = watch.directory.kind(runtime.name) else { return nil }
        let name = Array(erasure.name.utf8)
        func command(_ offset: Int) -> Request {
            .command(
                EntityCommand(
                    kind: kind.name, entity: name, name: "earn", payload: Array(#"{"cents":7}"#.utf8),
                    request: .key(Array("key-of-\(erasure.name)-\(offset)".utf8)), attempt: .again))
        }
        func question(_ content: ShardQuestion.Content) -> Request {
            .shard(ShardQuestion(kind: kind.name, shard: UInt32(kind.shard(of: name)), content))
        }
        switch erasure.stage {
        case .using(let left): return command(left)
        case .tracing: return question(.read(.traces(of: name)))
        case .reminding:
            let payload = #"{"milliseconds":\#(230 + erasure.number % 3 * 10)}"#
            return .command(
                EntityCommand(
                    kind: kind.name, entity: name, name: "remind", payload: Array(payload.utf8),
                    request: .key(Array("reminder".utf8)), attempt: .again))
        case .listing: return question(.read(.work(after: 0, isParkedOnly: false, filter: .timers(of: erasure.name))))
        case .dropping(let work):
            erasure.dropsSent += 1
            return question(.operation(.settle(work: work, isDropped: true)))
        case .erasing, .repeating:
            let key = erasure.number == 0 ? Array("erasure".utf8) : nil
            return question(.operation(.erase(ErasureRequest(entity: name, traces: erasure.traces, key: key))))
        case .retrying: return command(1)
        case .reading, .checkingDrop:
            return .query(EntityQuery(kind: kind.name, entity: name, name: "", payload: [], consistency: .linearizable))
        case .reviving: return command(99)
        case .done: return nil
        }
    }

    /// Sends a gift just after the request to erase its giver. Without a request id, a refusal leaves no entry.
    func race(_ erasure: Erasure, on host: SimulatedHost) {
        guard erasure.stage == .erasing, erasure.gifts > 0, chance(1, of: 2) else { return }
        erasure.gifts -= 1
        let gift = EntityCommand(
            kind: runtime.name, entity: Array(erasure.name.utf8), name: "give",
            payload: Array(#"{"cents":2,"to":"c0"}"#.utf8), request: nil)
        let token = operatorTasks.newToken()
        turn(host) { $0.request(.command(gift), token: token) }
    }

    /// - Returns: whether all steps are done.
    func advance(_ erasure: Erasure, by response: Response) -> Bool {
        switch (erasure.stage, response) {
        case (.using(let left), .committed(let committed)):
            erasure.lastSeen = max(erasure.lastSeen, committed.revision)
            erasure.stage = left > 1 ? .using(left - 1) : .reminding
        case (.using(let left), .answered):
            erasure.stage = left > 1 ? .using(left - 1) : .reminding
        case (.reminding, .committed): erasure.stage = erasure.number == Erasure.dropping ? .listing : .tracing
        case (.listing, .document(let body)):
            let timer = (try? JSON.decode([ShardWork].self, from: body))?.first
            erasure.stage = timer.map { .dropping(work: $0.number) } ?? .checkingDrop(hasRung: true)
        case (.dropping, .document): erasure.stage = .checkingDrop(hasRung: false)
        case (.dropping, .failed(let failure)) where failure.failure.code == .notFound:
            erasure.stage = .checkingDrop(hasRung: erasure.dropsSent == 1 ? true : nil)
        case (.checkingDrop(let expected), .answered(let answered)):
            let hasRung = [#""bells":"#, #""rung":"#].contains { answered.value.text.contains($0) }
            if let expected, hasRung != expected {
                fail("the timer of \(erasure.name) \(hasRung ? "fired after its drop" : "is gone, and never fired")")
            }
            erasure.stage = .tracing
        case (.tracing, .document(let body)): (erasure.traces, erasure.stage) = (body, .erasing)
        case (.erasing, .document(let body)):
            guard let receipt = try? JSON.decode(ErasureReceipt.self, from: body) else {
                fail("an erasure got the response \(body.text)")
                return true
            }
            log("\(erasure.name) is erased by entry \(receipt.index) at revision \(receipt.revision)")
            if receipt.revision <= erasure.lastSeen {
                fail("an entity at revision \(erasure.lastSeen) is erased at revision \(receipt.revision)")
            }
            erasure.receipt = receipt
            erasure.stage = .retrying
        case (.erasing, .failed(let failure)):
            log("\(erasure.name) is not erased: \(failure.failure.message)")
        case (.retrying, .failed(let failure)) where failure.failure.code == .erased: erasure.stage = .reading
        // An owner that does not know yet that it was deposed may give the first answer again. The next owner must not.
        case (.retrying, .committed(let committed)) where committed.index < erasure.receipt!.index: break
        case (.retrying, .committed), (.retrying, .answered):
            fail("a retry of an erased command of \(erasure.name) took effect")
        case (.reading, .answered(let answered)):
            let (erasedAt, state) = (erasure.receipt!.revision, answered.value.text)
            if answered.revision != erasedAt || !state.contains(#""cents":0"#) {
                fail("an entity that was erased at revision \(erasedAt) is \(state) at revision \(answered.revision)")
            }
            erasure.stage = chance(1, of: 3) ? .reviving : .done
        case (.reviving, .committed(let committed)):
            let erasedAt = erasure.receipt!.revision
            if committed.revision != erasedAt + 1 {
                fail("an entity that was erased at revision \(erasedAt) continues at \(committed.revision)")
            }
            erasure.isRevived = true
            erasure.stage = .repeating
        case (.repeating, .document(let body)):
            if (try? JSON.decode(ErasureReceipt.self, from: body))?.index != erasure.receipt!.index {
                fail("a repeated request has erased \(erasure.name) again")
            }
            erasure.stage = .done
        default: log("\(erasure.name), \(erasure.stage), gets: \(response)")
        }
        return erasure.stage == .done
    }

    /// Whether an entity's events may be removed from a journal before others'.
    static func isErasable(_ entity: [UInt8]) -> Bool { entity.starts(with: erasablePrefix.utf8) }

    /// No disk with a checkpoint after an erasure may contain data of the erased entity.
    func checkErasures() {
        for erasure in erasures where !erasure.isRevived {
            let entity = Array(erasure.name.utf8)
            guard let receipt = erasure.receipt, let group = watch.group(of: entity) else { continue }
            for host in hosts where !host.isDamaged && !watch.isRemoved(host.node) {
                guard let disk = host.disk.groups[group], disk.base.index >= receipt.index else { continue }
                guard let location = disk.location(of: entity) else { continue }
                return fail("\(erasure.name) is erased, and node \(host.name) has it \(location)")
            }
        }
    }
}

extension SimulatedDisk.Group {
    /// Where data of an entity is still found.
    fileprivate func location(of name: [UInt8]) -> String? {
        func has(_ bytes: [UInt8]) -> Bool {
            bytes.count >= name.count
                && (0...bytes.count - name.count).contains { bytes[$0..<$0 + name.count].elementsEqual(name) }
        }
        if let entry = entries.first(where: { has($0.payload) }) { return "in entry \(entry.index)" }
        if tables.states[name] != nil { return "among its states" }
        if tables.keys.keys.contains(where: { $0.entity == name }) { return "among its request keys" }
        return has(tables.meta) ? "in its checkpoint" : nil
    }

    mutating func scrub(_ scrub: Scrub) {
        // If the shard's owner had a shorter log, it could not list all entries.
        let older = entries.prefix { $0.index < scrub.first }.filter {
            (try? EntryRecord(encoded: $0.payload)).map { scrub.isOf($0.entity) } ?? false
        }
        for index in scrub.entries + older.map(\.index) where index > before.index && index <= last.index {
            let offset = index - before.index - 1
            if let blank = BlankRecord.payload(erasing: entries[offset].payload) { entries[offset].payload = blank }
        }
        tables.scrub(scrub)
    }
}

extension SimulatedDisk.Tables {
    mutating func scrub(_ scrub: Scrub) {
        states = states.filter { !scrub.isOf($0.key) || $0.value.revision > scrub.revision }
        keys = keys.filter { !scrub.isOf($0.key.entity) || $0.value.reply.index > scrub.index }
    }

    /// Leaves out what may differ until all replicas have applied an erasure: the erased entities, their work items, and
    /// responses that are already blank.
    func withoutErased(like other: SimulatedDisk.Tables) -> SimulatedDisk.Tables {
        var tables = self
        tables.states = states.filter { !Simulation.isErasable($0.key) }
        tables.keys = keys.filter { !Simulation.isErasable($0.key.entity) }
        // A replica that received an entry after it was erased has never seen the messages and timers that it created.
        if [meta, other.meta].contains(where: { $0.text.contains(#""hasBlanks":true"#) }) { tables.removeErasedWork() }
        for (client, session) in other.sessions {
            guard var own = tables.sessions[client], own.replies.count == session.replies.count else { continue }
            for (offset, reply) in session.replies.enumerated()
            where reply.reply.outcome.isBlank && reply.reply.index == own.replies[offset].reply.index {
                own.replies[offset] = reply
            }
            tables.sessions[client] = own
        }
        return tables
    }

    /// Also removes the flag `hasBlanks`. Depending on the format floor, work items are rows or part of the meta value.
    private mutating func removeErasedWork() {
        guard var fields = (try? JSONValue.parse(meta))?.object else { return }
        func isErasable(_ entity: String?) -> Bool { Simulation.isErasable(Array((entity ?? "").utf8)) }
        let rowCount = work.count
        work = work.filter { !isErasable($0.value.entity) }
        fields["workRows"] = fields["workRows"]?.integer.map { .integer($0 - Int64(rowCount - work.count)) }
        fields["work"] = fields["work"]?.array.map { .array($0.filter { !isErasable($0["entity"]?.string) }) }
        fields["hasBlanks"] = JSONValue?.none
        meta = JSONValue.object(fields).serialized()
    }
}
