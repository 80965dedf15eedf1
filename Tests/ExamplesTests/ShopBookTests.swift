import Holdfast
import HoldfastPrimitives
import HoldfastShards
import TestSupport
import Testing

@testable import HoldfastExamples
@testable import HoldfastTesting

/// Adds every error that a crash test of the examples must find to committed histories.
@Suite(.queued) struct ShopBookTests {

    /// A record of one event, caused by a client or by another entity's message.
    private func record(_ id: String, _ event: String, isOwn: Bool = false) -> EntryRecord {
        let request: RequestID =
            isOwn
            ? .session(SessionRequest(client: 1, opened: SessionRequest.channelEpoch, number: 1, acknowledgedBelow: 0))
            : .key(Array("k".utf8))
        return EntryRecord(
            entity: Array(id.utf8), firstRevision: 1, events: Array("[\(event)]".utf8), request: request,
            fingerprint: 0, reply: [],
            recordedAt: WallTime(milliseconds: 0), details: EntryRecord.Details(age: .zero, salt: .zero))
    }

    private func problems(_ accounts: [EntryRecord], _ orders: [EntryRecord] = []) throws -> [String] {
        try ShopBook(CommittedHistory(records: ["account": accounts, "order": orders])).problems
    }

    private var transfer: [EntryRecord] {
        [
            record("alice", #"{"deposited":{"cents":9}}"#), record("alice", #"{"sent":{"cents":5,"to":"bob"}}"#),
            record("bob", #"{"deposited":{"cents":5}}"#, isOwn: true),
            record("alice", #"{"arrived":{"cents":5}}"#, isOwn: true),
        ]
    }

    @Test func `a transfer that was received once passes the check`() throws { #expect(try problems(transfer) == []) }

    @Test func `a transfer that was received twice fails the check`() throws {
        let found = try problems(transfer + [transfer[2]])
        #expect(found.contains("bob took 5 cents 2 times; they were sent 1 times"))
        #expect(found.contains("deposits minus withdrawals are 9 cents, but the balances add up to 14"))
    }

    @Test func `a transfer that is still pending, or both received and returned, fails the check`() throws {
        #expect(try problems(Array(transfer.dropLast())).contains("alice still has 5 cents on their way"))
        let returned = record("alice", #"{"returned":{"cents":5}}"#, isOwn: true)
        #expect(
            try problems(transfer.dropLast() + [returned]).contains(
                "deposits minus withdrawals are 9 cents, but the balances add up to 14"))
    }

    @Test func `an order ends once`() throws {
        let placed = record("o", #"{"placed":{"items":[],"total":300}}"#)
        let paid = record("o", #"{"paid":{"cents":300}}"#)
        let expired = record("o", #"{"expired":{}}"#)
        #expect(try problems([], [placed, paid]) == [])
        #expect(try problems([], [placed, paid, expired]) == ["the order o was paid or has expired 2 times"])
        #expect(try problems([], [placed]) == ["the order o was paid or has expired 0 times"])
    }
}
