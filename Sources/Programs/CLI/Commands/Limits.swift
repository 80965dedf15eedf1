import ArgumentParser
import HoldfastEntities
import HoldfastLedger
import HoldfastNode
import HoldfastOperations

/// The amount of `increment` and `add`.
struct AmountOptions: ParsableArguments {
    @Argument(help: ArgumentHelp("How much to add.", valueName: "amount"), transform: WholeNumber.option)
    var amount: Int64?

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp("How much to add, in place of <amount>; may be negative.", valueName: "n"),
        transform: WholeNumber.option)
    var by: Int64?

    var value: Int64? { amount ?? by }

    func validate() throws {
        if amount != nil, by != nil { throw ValidationError("give the amount either after the ID or with --by.") }
    }
}

/// The limits and the window of a command to a counter or a ledger.
struct LimitOptions: ParsableArguments {
    @Option(
        parsing: .unconditional,
        help: ArgumentHelp("Refuse a negative amount if the balance would end up below this limit.", valueName: "n"),
        transform: WholeNumber.option)
    var min: Int64?

    @Option(
        parsing: .unconditional,
        help: ArgumentHelp("Refuse a positive amount if the balance would end up above this limit.", valueName: "n"),
        transform: WholeNumber.option)
    var max: Int64?

    @Option(
        number: """
            Start a window of this many seconds, at whose end the balance returns to 0. A window that is running \
            keeps its end.
            """,
        in: LimitWindow.secondsRange)
    var expiresIn: Int64?

    @Option(
        help: ArgumentHelp(
            "In place of --expires-in: the window ends with the current minute, hour, day or month in UTC.",
            valueName: "period"),
        transform: { text in
            guard let period = LimitWindow.Period(rawValue: text) else {
                throw ValidationError("write minute, hour, day or month.")
            }
            return period
        })
    var per: LimitWindow.Period?

    func validate() throws {
        if let min, let max, min > max { throw ValidationError("--min is \(min), which is above --max, \(max).") }
        if expiresIn != nil, per != nil { throw ValidationError("give either --expires-in or --per.") }
    }

    /// The limit that this amount moves towards.
    func limit(for amount: Int64) -> Limit { amount < 0 ? Limit(min: min) : Limit(max: max) }
}

/// At most one of a command's limits.
struct Limit {
    var min: Int64?
    var max: Int64?

    /// What it still allows, if all holds that move towards it are settled. Nil if there is no limit.
    func remaining(at balance: Int64, held: Int64 = 0, available: Int64? = nil) -> Int64? {
        let net = Int128(available ?? balance) - Int128(balance)
        let room =
            max.map { Int128($0) - Int128(balance) - (net + Int128(held)) / 2 }
            ?? min.map { Int128(balance) + (net - Int128(held)) / 2 - Int128($0) }
        return room.map { Swift.max(0, Int64(clamping: $0)) }
    }
}

/// As in “95 remaining; the window ends in 37 s”.
func windowText(remaining: Int64?, seconds: Int64) -> String {
    (remaining.map { "\($0) remaining; " } ?? "") + "the window ends in \(seconds) s"
}

extension Cluster {
    /// Sends a command to a counter or a ledger. A limit's refusal says what remains, and when its window ends.
    func send<C: Command>(_ command: C, to id: String, key: String, ifRevision revision: UInt64?, timeout: Duration)
        async throws -> Receipt<C.Reply>
    where C.Target: BalanceKind {
        let entity = try await entities(C.Target.self, timeout: timeout)[EntityID(id)]
        do throws(CommandError<C.Refusal>) {
            return try await entity.send(command, requestID: key, ifRevision: revision)
        } catch {
            guard let refusal = error.refusal as? any ExpiringRefusal, refusal.expiresAt != nil,
                let seconds = try? await secondsUntilWindowEnds(C.Target.self, id, timeout: timeout)
            else { throw CommandFailure(error, requestID: key) }
            let window = windowText(remaining: remaining(after: refusal), seconds: seconds)
            throw CommandFailure(.refused, "refused", "\(refusal) (\(window))", requestID: key)
        }
    }

    private func remaining(after refusal: any ExpiringRefusal) -> Int64? {
        if let own = refusal as? Counter.OutOfRange {
            return Limit(min: own.min, max: own.max).remaining(at: own.balance)
        }
        return (refusal as? Ledger.Refusal).flatMap {
            Limit(min: $0.min, max: $0.max).remaining(at: $0.balance, held: $0.held, available: $0.available)
        }
    }
}
