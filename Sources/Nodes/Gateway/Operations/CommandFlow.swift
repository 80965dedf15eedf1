internal import HoldfastClient
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastLedger
internal import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastProtocol

/// The messages and effects of a command whose caller waits for them.
struct CommandFlow: Sendable {
    var entity: [UInt8]
    var receipt: Receipt<[UInt8]>
    var deadline: ContinuousClock.Instant

    /// Why a wait has ended without all messages and effects having taken effect.
    struct Unfinished: Sendable {
        var reason: String
        /// True if one was refused or dropped, and none is pending.
        var isUndelivered: Bool
    }

    /// The seconds to wait if the caller names none. A receiver may well refuse a change that names a hold. Other changes
    /// do not wait, because one absent receiver would then use up the connections of a proxy.
    @inline(__always)
    static func defaultWait(for payload: [UInt8], to kind: @autoclosure () -> KindNames.Names) -> UInt64? {
        payload.contains(UInt8(ascii: "[")) && kind().code == Ledger.self && namesHold(payload) ? 10 : nil
    }

    private static func namesHold(_ payload: [UInt8]) -> Bool {
        struct Changes: Decodable { var also: [Ledger.Change] }
        return (try? JSON.decode(Changes.self, from: payload))?.also.contains { $0.hold != nil } ?? false
    }

    private var remaining: Duration { max(deadline - .now, .zero) }

    var request: Request { .wait(for: entity, in: receipt.shard, at: receipt.index, upTo: remaining) }

    /// Whether the answer to `request` leaves nothing to report.
    func hasEndedWell(_ response: Response) -> Bool {
        (try? response.decoded() as FlowProgress).map { $0.open == nil && !$0.mayHaveRefusals && $0.hasDrops != true }
            ?? false
    }

    /// Waits, and returns what is still open, or was refused or dropped; nil if nothing is.
    func unfinished(asked http: APIRequest) async -> Unfinished? {
        do throws(Failure) {
            let query = await http.responder.kinds.names(of: receipt.shard.kind).code?.refusedMessagesQuery
            return try await http.backend.undeliveredMessages(
                of: entity, receipt, by: query, waiting: remaining, timeout: http.timeout
            ).map { Unfinished(reason: $0, isUndelivered: true) }
        } catch {
            return Unfinished(reason: error.message, isUndelivered: false)
        }
    }
}
