// Ledgers, with their commands, queries, replies, refusals, events and limits.
import Foundation
import Holdfast
import HoldfastLedger
import HoldfastTesting

func runHolds() throws {
    let credit = EntityTester<Ledger>()
    let added: Ledger.Figures = try credit.send(Ledger.Add(by: 1_000, min: 0, max: 1_000, note: "invoice", also: nil))
    try check([added.balance, added.held, added.available] == [1_000, 0, 1_000] as [Int64])
    try check(credit.events == [.added(by: 1_000, balance: 1_000, note: "invoice", from: nil, also: nil)])

    let reserve = Ledger.Reserve(hold: "a", by: -100, min: 0, max: nil, releaseIn: 60, note: "chat")
    let reserved: Ledger.Reserved = try credit.send(reserve)
    try check([reserved.balance, reserved.held, reserved.available] == [1_000, 100, 900] as [Int64])
    try check(reserved.until == credit.context.now + .seconds(60))
    try credit.send(Ledger.Reserve(hold: "b", by: -10))
    try check(credit.ask(Ledger.OpenHolds(after: "a")).holds.map(\.hold) == ["b"])
    try check(credit.send(Ledger.Release(hold: "b")) == credit.ask(Ledger.Balance()))

    let page: Ledger.OpenHolds.Page = try credit.ask(Ledger.OpenHolds())
    try check([page.balance, page.held, page.available] == [1_000, 100, 900] as [Int64])
    try check(page.holds.count == 1 && page.next == String?.none)
    let open: Ledger.OpenHold = page.holds[0]
    try check(open.hold == "a" && open.by == Int64(-100) && open.until == reserved.until)

    do {
        try credit.send(Ledger.Add(by: -901, min: 0))
        try check(false)
    } catch let refusal as Ledger.Refusal {
        try check(refusal.reason == .limit && refusal.hold == String?.none)
        try check([refusal.balance, refusal.held, refusal.available] == [1_000, 100, 900] as [Int64])
        try check([refusal.by, refusal.min, refusal.max, refusal.estimate] == [-901, 0, nil, nil] as [Int64?])
    }

    credit.context.now += .seconds(61)
    let settled: Ledger.Settled = try credit.send(Ledger.Settle(hold: "a", by: -130, note: "chat", also: nil))
    try check([settled.balance, settled.held, settled.available, settled.overrun] == [870, 0, 870, 30] as [Int64])
    try check(settled.late)

    var replayed = Ledger()
    for event in credit.events { replayed.apply(event) }
    try check(replayed == credit.state)
    try check([replayed.balance, replayed.held, replayed.available] == [870, 0, 870] as [Int64])
}

func runUndeliveredChanges() throws {
    let sender = EntityTester<Ledger>()
    let receiver = EntityTester<Ledger>()
    let change = Ledger.Change(id: receiver.context.id, by: 5, hold: "unknown")
    try sender.send(Ledger.Add(by: -5, also: [change]))
    try check(sender.messages.map { try sender.deliver($0, to: receiver) } == [false])

    let list: Ledger.UndeliveredChanges.List = try sender.ask(Ledger.UndeliveredChanges(of: 1))
    try check([list.balance, list.held, list.available] == [-5, 0, -5] as [Int64])
    try check(list.complete && list.undelivered.count == 1 && list.undelivered == sender.state.undelivered)
    let undelivered: Ledger.Undelivered = list.undelivered[0]
    try check(undelivered.revision == UInt64(1) && undelivered.change == change)
    try check(undelivered.description.hasSuffix(undelivered.reason))
}

func runLedgerConstants() throws {
    typealias Limit = Ledger.Limit
    try check(Ledger.kind == "ledger" && Limit.defaultReleaseIn == Int64(300) && Limit.lateSettlement == .days(1))
    // A later release may allow more.
    try check(Limit.holdName.contains(1...128) && Limit.releaseIn.contains(Int64(1)...31_622_400))
    let limits: [Int] = [Limit.noteBytes, Limit.openHolds, Limit.changes, Limit.keptHolds, Limit.undelivered]
    try check(zip(limits, [256, 10_000, 16, 40_000, 100]).allSatisfy { $0 >= $1 })

    let names = ["limit", "unknown-hold", "hold-differs", "wrong-sign", "too-many-holds", "overflow"]
    let reasons: [Ledger.Refusal.Reason] = [.limit, .unknownHold, .holdDiffers, .wrongSign, .tooManyHolds, .overflow]
    try check(reasons.map(\.rawValue) == names)
    let change = try JSONDecoder().decode(Ledger.Change.self, from: Data(#"{"kind":"counter","id":"a","by":1}"#.utf8))
    try check(change == Ledger.Change(kind: .counter, id: "a", by: 1))
}

func compile(_ add: Ledger.Add, _ reserve: Ledger.Reserve, _ settle: Ledger.Settle, _ release: Ledger.Release) {
    settable(add, Int64.self, \.by)
    settable(add, Int64?.self, \.min, \.max)
    settable(add, String?.self, \.note)
    settable(add, [Ledger.Change]?.self, \.also)
    settable(reserve, String.self, \.hold)
    settable(reserve, Int64.self, \.by)
    settable(reserve, Int64?.self, \.min, \.max, \.releaseIn)
    settable(reserve, String?.self, \.note)
    settable(settle, String.self, \.hold)
    settable(settle, Int64.self, \.by)
    settable(settle, String?.self, \.note)
    settable(settle, [Ledger.Change]?.self, \.also)
    settable(release, String.self, \.hold)
    let _: [any Command<Ledger> & Hashable] = [add, reserve, settle, release]
}

func compile(_ change: Ledger.Change, _ holds: Ledger.OpenHolds, _ undelivered: Ledger.UndeliveredChanges) {
    settable(change, Ledger.Change.Kind?.self, \.kind)
    settable(change, String.self, \.id)
    settable(change, Int64.self, \.by)
    settable(change, String?.self, \.hold)
    settable(holds, String?.self, \.after)
    settable(undelivered, UInt64?.self, \.of)
    let _: [any Query<Ledger> & Hashable] = [Ledger.Balance(), holds, undelivered]
}

func compile(_ ledger: Ledger, in context: Context) throws(Ledger.Refusal) {
    typealias Decided<Reply: Codable & Sendable> = Decision<Ledger.Event, Reply>
    let _: Decided<Ledger.Figures> = try Ledger.Add(by: 1).decide(ledger, in: context)
    let _: Decided<Ledger.Reserved> = try Ledger.Reserve(hold: "a", by: 1).decide(ledger, in: context)
    let _: Decided<Ledger.Settled> = try Ledger.Settle(hold: "a", by: 1).decide(ledger, in: context)
    let _: Decided<Ledger.Figures> = try Ledger.Release(hold: "a").decide(ledger, in: context)
    let _: Ledger.Figures = Ledger.Balance().answer(ledger)
    let _: Ledger.OpenHolds.Page = Ledger.OpenHolds().answer(ledger)
    let _: Ledger.UndeliveredChanges.List = Ledger.UndeliveredChanges().answer(ledger)
    let _: (Commands<Ledger>, Queries<Ledger>, any AlwaysStorable) = (Ledger.commands, Ledger.queries, ledger)
    let _: [any CustomStringConvertible.Type] = [Ledger.Refusal.self, Ledger.Undelivered.self]
    let _: [any (Codable & Hashable & Sendable).Type] = [
        Ledger.Event.self, Ledger.Change.self, Ledger.Change.Kind.self, Ledger.Figures.self, Ledger.Reserved.self,
        Ledger.Settled.self, Ledger.Refusal.self, Ledger.Refusal.Reason.self, Ledger.Undelivered.self,
        Ledger.OpenHold.self, Ledger.OpenHolds.Page.self, Ledger.UndeliveredChanges.List.self,
    ]
}

func compileEvents(_ amount: Int64, _ moment: Moment, _ change: Ledger.Change) -> [Ledger.Event] {
    [
        .added(by: amount, balance: amount, note: nil, from: "a", also: [change]),
        .reserved(by: amount, balance: amount, hold: "a", estimate: amount, until: moment, note: nil),
        .extended(by: amount, balance: amount, hold: "a", estimate: amount, until: moment, note: nil),
        .settled(by: amount, balance: amount, hold: "a", estimate: amount, late: nil, note: nil, from: nil, also: nil),
        .released(by: amount, balance: amount, hold: "a", estimate: amount),
        .expired(by: amount, balance: amount, hold: "a", estimate: amount),
        .forgotten(by: amount, balance: amount, through: moment),
        .undelivered(by: amount, balance: amount, revision: UInt64(1), change: change, reason: "a"),
    ]
}

/// A new case would break an application's `switch` without a default.
func compile(_ event: Ledger.Event, _ reason: Ledger.Refusal.Reason, _ kind: Ledger.Change.Kind) {
    switch event {
    case .added, .reserved, .extended, .settled, .released, .expired, .forgotten, .undelivered: break
    }
    switch reason {
    case .limit, .unknownHold, .holdDiffers, .wrongSign, .tooManyHolds, .overflow: break
    }
    switch kind {
    case .ledger, .counter: break
    }
}
