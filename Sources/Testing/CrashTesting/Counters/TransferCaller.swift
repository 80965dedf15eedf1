import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProcesses
import HoldfastProtocol

/// An atomic request that has moved an amount between two counters, as its response describes it.
struct Transfer: Sendable {
    /// The change of one counter, and its log entry.
    struct Leg: Equatable, Sendable {
        var entity: [UInt8]
        var events: [UInt8]
        var group: UInt32
        var index: Int64
    }

    var key: RequestID
    var legs: [Leg]

    /// The ids of all counters that take part in transfers begin with it.
    static let prefix = "account:"
}

/// Moves amounts between three counters with atomic requests.
///
/// No other caller changes these counters, so it can predict each reply and each refusal. It also reads the counters
/// of another caller, whose sum must be zero at every instant.
struct TransferCaller: Sendable {
    private let number: Int
    private let test: CrashTest
    private var balances = [Int64](repeating: 0, count: 3)
    private(set) var transfers: [Transfer] = []
    private(set) var refusals = 0

    /// How many of these callers a run has.
    static let count = 2
    private static let balanceMin: Int64 = -10
    private static let readPercent = 20

    init(_ number: Int, _ test: CrashTest) {
        self.number = number
        self.test = test
    }

    mutating func run() async {
        var generator = test.generator(of: test.settings.callers + number)
        do {
            while !test.isEnding {
                if Int.random(in: 0..<100, using: &generator) < Self.readPercent {
                    let seen = try await read(of: (number + 1) % Self.count)
                    if seen.reduce(0, &+) != 0 { test.fail("an atomic read saw a partial transfer: \(seen)") }
                }
                let accounts = balances.indices.shuffled(using: &generator)
                try await transfer(Int64.random(in: 1...8, using: &generator), from: accounts[0], to: accounts[1])
            }
            let last = try await read(of: number)
            if last != balances { test.fail("atomic transfers must leave \(balances), but \(last) was read") }
        } catch {
            test.fail("atomic transfers: \(error)")
        }
    }

    /// The debit comes last, so that its refusal must also prevent a credit that was already decided.
    private mutating func transfer(_ amount: Int64, from sender: Int, to receiver: Int) async throws {
        let name = "transfer-\(number)-\(transfers.count + refusals + 1)"
        let key = RequestID.key(Array(name.utf8))
        let changes = [(account: receiver, by: amount), (account: sender, by: -amount)]
        let parts = changes.map { [number] in
            Self.part($0.account, of: number, "add", #"{"by":\#($0.by),"min":\#(Self.balanceMin),"max":\#(Int64.max)}"#)
        }
        let request = try AtomicRequest(kind: Counter.kind, parts)
        let response = AtomicResponse(try await send(.command(request.command(key: key))), to: request)
        let isCovered = balances[sender] - amount >= Self.balanceMin
        if !isCovered, case .refused(position: 1, _) = response { return refusals += 1 }

        let before = balances
        func wrong() -> ChildError {
            ChildError("\(name) of \(amount) from account \(sender) to \(receiver) of \(before) got \(response)")
        }
        guard isCovered, case .succeeded(let results) = response else { throw wrong() }
        var legs: [Transfer.Leg] = []
        for (position, change) in changes.enumerated() {
            balances[change.account] += change.by
            guard case .committed(let committed) = results[position],
                committed.reply == Array("\(balances[change.account])".utf8)
            else { throw wrong() }
            legs.append(
                Transfer.Leg(
                    entity: parts[position].entity, events: Array(#"[{"incremented":{"by":\#(change.by)}}]"#.utf8),
                    group: committed.group.rawValue, index: Int64(clamping: committed.index.rawValue)))
        }
        transfers.append(Transfer(key: key, legs: legs))
    }

    private func read(of caller: Int) async throws -> [Int64] {
        let parts = balances.indices.map { Self.part($0, of: caller, "balance", "{}") }
        let request = try AtomicRequest(kind: Counter.kind, parts)
        let response = try await send(.query(request.query))
        return try request.replies(in: response).map { try JSON.decode(Int64.self, from: $0.value) }
    }

    private func send(_ request: Request) async throws -> Response {
        let response = await test.untilAnswered(countsForMinimum: false) { _ in await test.perform(request, as: number)
        }
        guard let response else { throw ChildError("a request got no response, although all nodes are up") }
        return response
    }

    private static func part(_ account: Int, of caller: Int, _ name: String, _ payload: String) -> AtomicRequest.Part {
        let id = "\(Transfer.prefix)@t\(caller):\(account)"
        return AtomicRequest.Part(entity: Array(id.utf8), EncodedMessage(name: name, payload: Array(payload.utf8)))
    }
}
