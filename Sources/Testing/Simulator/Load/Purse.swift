internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards

/// A version of the purse's code.
protocol PurseCode: Sendable {
    static var version: UInt32 { get }
    /// The format of the messages, timers and follow-ups that it sends, and the formats that it can read.
    static var formats: (sent: Int?, read: [Int]) { get }
}

extension PurseCode {
    static var formats: (sent: Int?, read: [Int]) { (nil, []) }
}

enum FirstPurse: PurseCode { static let version: UInt32 = 1 }
/// Renames the event *earned* to *received*, and the count of bells to `rung`.
enum SecondPurse: PurseCode { static let version: UInt32 = 2 }

// A careless rollout: neither of the first two programs reads the other's commands, and the third repairs that.
// They have the same version, so that both lead shards for as long as the faults last.

enum PurseBeforeChange: PurseCode {
    static let version: UInt32 = 2
    static let formats: (sent: Int?, read: [Int]) = (1, [1])
}

enum PurseAfterChange: PurseCode {
    static let version: UInt32 = 2
    static let formats: (sent: Int?, read: [Int]) = (2, [2])
}

enum RepairedPurse: PurseCode {
    static let version: UInt32 = 2
    static let formats: (sent: Int?, read: [Int]) = (2, [1, 2])
}

/// A test entity with messages, timers and effects: purses send each other money, ring bells, and notify other
/// systems.
struct Purse<Code: PurseCode>: Entity {
    static var kind: String { "purse" }
    static var version: UInt32 { Code.version }
    static var upcasts: Upcasts { version == 1 ? [] : [.rename("earned", to: "received", in: 2)] }
    static var commands: Commands<Self> {
        [
            "earn": Earn.self, "give": Give.self, "take": Take.self, "refund": Refund.self, "given": Given.self,
            "remind": Remind.self, "ring": Ring.self, "told": Told.self,
        ]
    }

    var cents: Int64 = 0
    /// Sent, but neither accepted nor returned yet.
    var underWay: Int64 = 0
    /// The number of rings, under the first version's name and the second's.
    var bells: Int64?
    var rung: Int64?

    enum Event: Codable, Hashable, Sendable {
        case earned(Int64)
        case received(Coins)
        case gave(Int64, to: String)
        /// With the sender's revision, as gifts from one sender must arrive in order.
        case took(Int64, from: String, at: UInt64)
        case refunded(Int64)
        case completed(Int64)
        /// The answer to the gift at this revision has come. Those of one receiver must come in order.
        case heard(from: String, at: UInt64)
        /// The bell must not ring before this time.
        case armed(due: Int64)
        case rang(due: Int64)
        case asked
        case told
    }

    /// Unknown to the first version.
    struct Coins: Codable, Hashable, Sendable {
        var cents: Int64

        init(cents: Int64) { self.cents = cents }
        init(from decoder: any Decoder) throws {
            let container = try decoder.singleValueContainer()
            guard Code.version > 1 else {
                throw DecodingError.dataCorruptedError(in: container, debugDescription: "this version knows no coins")
            }
            cents = try container.decode(Int64.self)
        }
        func encode(to encoder: any Encoder) throws {
            var container = encoder.singleValueContainer()
            try container.encode(cents)
        }
    }

    static func upgrade(_ state: JSONObject, from version: UInt32) -> JSONObject? {
        var state = state
        state["rung"] = state["bells"]
        state["bells"] = nil
        return state
    }

    mutating func apply(_ event: Event) {
        switch event {
        // The second version reads *received* instead.
        case .earned(let amount): if Code.version == 1 { cents &+= amount }
        case .received(let coins): cents &+= coins.cents
        case .rang: if Code.version == 1 { bells = (bells ?? 0) + 1 } else { rung = (rung ?? 0) + 1 }
        case .took(let amount, _, _): cents &+= amount
        case .gave(let amount, _):
            cents &-= amount
            underWay &+= amount
        case .refunded(let amount):
            cents &+= amount
            underWay &-= amount
        case .completed(let amount): underWay &-= amount
        case .heard, .armed, .asked, .told: break
        }
    }

    /// A field that stands for any change of a command which other code cannot decode.
    struct Format: Codable {
        private var number: Int

        static var sent: Format? { Code.formats.sent.map(Format.init(number:)) }

        private init(number: Int) { self.number = number }
        init(from decoder: any Decoder) throws {
            let container = try decoder.singleValueContainer()
            number = try container.decode(Int.self)
            guard Code.formats.read.contains(number) else {
                throw DecodingError.typeMismatch(
                    Self.self, .init(codingPath: container.codingPath, debugDescription: "an unknown format"))
            }
        }
        func encode(to encoder: any Encoder) throws {
            var container = encoder.singleValueContainer()
            try container.encode(number)
        }
    }

    struct No: Error, Codable, Hashable {}

    struct Earn: Command {
        var cents: Int64
        func decide(_ purse: Purse) -> Decision<Event, Int64> {
            Decision(Code.version == 1 ? .earned(cents) : .received(Coins(cents: cents)), reply: purse.cents + cents)
        }
    }

    struct Give: Command {
        var cents: Int64
        var to: String

        func decide(_ purse: Purse, in context: Context) throws(No) -> Decision<Event, Int64> {
            guard to != context.id, cents <= purse.cents else { throw No() }
            // Not the id itself, which must be in no entry once its entity is erased.
            let (sender, receiver) = (String(context.id.reversed()), String(to.reversed()))
            return Decision(.gave(cents, to: to), reply: purse.cents - cents)
                .tell(
                    Purse.self, to, Take(cents: cents, from: sender, at: context.revision),
                    replied: Given(to: receiver, at: context.revision),
                    refused: Refund(to: receiver, at: context.revision))
        }
    }

    /// A full purse refuses, so that the money is returned.
    struct Take: Command {
        var cents: Int64
        var from: String
        var at: UInt64
        var format = Format.sent

        struct Full: Error, Codable { var cents: Int64 }

        func decide(_ purse: Purse) throws(Full) -> Decision<Event, Int64> {
            guard purse.cents + cents <= 300 else { throw Full(cents: cents) }
            return Decision(.took(cents, from: from, at: at), reply: cents)
        }
    }

    // Only the receiver's answer has the amount, so money is lost if a follow-up sees none or another.

    struct Refund: Command {
        var to: String
        var at: UInt64

        func decide(_: Purse, in context: Context) -> Decision<Event, Done> {
            Decision(.refunded(context.refusal(of: Take.self)?.cents ?? 0), .heard(from: to, at: at))
        }
    }

    struct Given: Command {
        var to: String
        var at: UInt64
        var format = Format.sent

        func decide(_: Purse, in context: Context) -> Decision<Event, Done> {
            let cents = context.reply(to: Take.self) ?? 0
            // Some flows have a second step.
            guard cents == 1 else { return Decision(.completed(cents), .heard(from: to, at: at)) }
            return Decision(.completed(cents), .heard(from: to, at: at), .asked)
                .perform(Word(), done: Told(), failed: Told())
        }
    }

    struct Remind: Command {
        var milliseconds: Int64

        func decide(_: Purse, in context: Context) -> Decision<Event, Done> {
            // In the last seconds of a minute of the calendar.
            let minute = (context.now.milliseconds / 60_000 + 1) * 60_000
            if minute - context.now.milliseconds < 5_000 {
                return Decision(.armed(due: minute)).at(
                    cron: "* * * * *", in: "UTC", as: "bell", send: Ring(due: minute, isRepeated: true))
            }
            let due = context.now.milliseconds + milliseconds
            return Decision(.armed(due: due)).after(.milliseconds(milliseconds), as: "bell", send: Ring(due: due))
        }
    }

    struct Ring: Command {
        var due: Int64
        /// Whether the timer repeats, in which case the first ring cancels it.
        var isRepeated: Bool?
        var format = Format.sent

        func decide(_: Purse) -> Decision<Event, Done> {
            let decision = Decision<Event, Done>(events: [.rang(due: due), .asked], reply: Done()).perform(
                Word(), done: Told(), failed: Told())
            return isRepeated == true ? decision.cancel("bell") : decision
        }
    }

    struct Told: Command {
        func decide(_: Purse) -> Decision<Event, Done> { Decision(.told) }
    }

    struct Word: Effect {
        static var name: String { "word" }
    }
}

extension EntityLoad {
    /// Purses with two versions of their code send each other money, under every fault. At the end, no money may be
    /// lost or created, every bell must have rung and none early, and every effect must have ended once.
    public static var purses: EntityLoad { purses(from: FirstPurse.self, to: SecondPurse.self) }

    /// The same during a rollout in which old and new code cannot read each other's messages, timers and follow-ups.
    /// After the faults, all nodes get code that reads both.
    package static var changingPurses: EntityLoad {
        var load = purses(from: PurseBeforeChange.self, to: RepairedPurse.self)
        load.interim = KindRuntime(Purse<PurseAfterChange>.self)
        return load
    }

    private static func purses<Old: PurseCode, New: PurseCode>(from _: Old.Type, to _: New.Type) -> EntityLoad {
        let kind = Kind(runtime: KindRuntime(Purse<New>.self), command: purseCommand, atomic: purseCommands) {
            _ in .wholeState
        }
        var load = EntityLoad([kind]) { records, _ in PurseBook(records[Purse<SecondPurse>.kind] ?? []).problem }
        load.older = KindRuntime(Purse<Old>.self)
        return load
    }

    private static func purseCommands(_ random: inout RandomGenerator) -> [AtomicRequest.Part] {
        random.taggedIDs().map { AtomicRequest.Part(entity: $0, purseCommand(&random)) }
    }

    private static func purseCommand(_ random: inout RandomGenerator) -> EncodedMessage {
        typealias First = Purse<FirstPurse>
        let message: any Command<First> =
            switch Int.random(in: 0..<10, using: &random) {
            case 0..<3: First.Earn(cents: .random(in: 1...50, using: &random))
            case 3..<9:
                First.Give(cents: .random(in: 1...40, using: &random), to: "c\(Int.random(in: 0..<4, using: &random))")
            default: First.Remind(milliseconds: .random(in: 0...2_000, using: &random))
            }
        // Text and numbers can always be encoded.
        return (try? message.encodedMessage()) ?? EncodedMessage(name: "", payload: [])
    }
}

/// The totals of all purses, from their committed events.
private struct PurseBook {
    private typealias Newest = Purse<SecondPurse>
    private var purses: [[UInt8]: Newest] = [:]
    private var earned: Int64 = 0
    /// The time of the next bell.
    private var armed: [[UInt8]: Int64] = [:]
    private var earliest: [[UInt8]: Int64] = [:]
    /// The newest gift that each receiver accepted from each sender.
    private var accepted: [[UInt8]: [String: UInt64]] = [:]
    /// The newest gift whose answer each sender has from each receiver.
    private var heard: [[UInt8]: [String: UInt64]] = [:]
    private var openEffects: [[UInt8]: Int] = [:]
    private(set) var problem: String?

    init(_ records: [EntryRecord]) {
        for record in records {
            guard let stored = try? JSON.decode([JSONText].self, from: record.events) else { continue }
            for text in stored {
                guard let events = try? Newest.read(text.bytes, of: record.details?.version ?? 1, by: JSONCoder())
                else {
                    problem = "an event cannot be read: \(text.bytes.text)"
                    return
                }
                for event in events { follow(event, record) }
            }
        }
        guard problem == nil else { return }
        let sum = purses.values.reduce(0) { $0 + $1.cents }
        let underWay = purses.values.reduce(0) { $0 + $1.underWay }
        if sum != earned || underWay != 0 {
            problem =
                "\(earned) cents were earned, \(sum) are there and \(underWay) under way after everything has been delivered"
        } else if let lost = armed.first(where: { !Simulation.isErasable($0.key) }) {
            problem = "the bell of \(lost.key.text) at \(lost.value) never rang"
        } else if openEffects.values.contains(where: { $0 != 0 }) {
            problem = "an effect was not concluded once"
        }
    }

    private mutating func follow(_ event: Newest.Event, _ record: EntryRecord) {
        purses[record.entity, default: Newest()].apply(event)
        switch event {
        case .received(let coins): earned += coins.cents
        case .armed(let due):
            // A schedule that is set again keeps its overdue run.
            let isKept = due.isMultiple(of: 60_000) && armed[record.entity]?.isMultiple(of: 60_000) == true
            if !isKept { earliest[record.entity] = due }
            armed[record.entity] = due
        case .rang(let due):
            if armed.removeValue(forKey: record.entity) != due {
                problem = problem ?? "a bell rang that was not to ring: \(due)"
            }
            if record.recordedAt.milliseconds < earliest[record.entity, default: due] {
                problem = problem ?? "a bell rang at \(record.recordedAt.milliseconds), \(due) was asked for"
            }
        case .took(_, let from, let revision):
            if let last = accepted[record.entity]?[from], last >= revision {
                problem =
                    problem
                    ?? "\(record.entity.text) took what \(from) gave at \(revision) after what it gave at \(last)"
            }
            accepted[record.entity, default: [:]][from] = revision
        case .heard(let from, let revision):
            if let last = heard[record.entity, default: [:]].updateValue(revision, forKey: from), last >= revision {
                problem = problem ?? "\(record.entity.text) heard of its gift at \(revision) after that at \(last)"
            }
        case .asked: openEffects[record.entity, default: 0] += 1
        case .told: openEffects[record.entity, default: 0] -= 1
        default: break
        }
    }
}
