package import HoldfastJSON
package import HoldfastPrimitives

/// Work that follows a decision, or the end of such work. It is in the same entry as the events, so it exists if and
/// only if they are committed.
///
/// As JSON an object with one member: `{"tell": {…}}`. Large cases are indirect, as actions are copied often, and each
/// copy would count the references to all parts.
package enum Action: Hashable, Sendable {
    /// Sends a command to another entity, once, and defines what to do with the answer.
    indirect case tell(EntityMessage)
    /// A command to the entity itself, later.
    indirect case timer(TimerOrder)
    /// Cancels the entity's timer of that name.
    case cancel(String)
    /// Performs an effect outside the cluster, by a handler.
    indirect case perform(EffectOrder)
    /// Work items, by number, that this entry completes.
    case done([UInt64])
    /// The item waits for an operator.
    case park(Parked)
    /// An operator retries the item.
    case retry(UInt64)
    /// An operator drops the item.
    case drop(UInt64)
    /// The shard was restored into the cluster whose id has this hash: skips numbers that were used after the backup.
    case restored(clusterHash: UInt64)
    /// Erases an entity.
    indirect case erase(Erasure)
    /// Further `Erasure.keys` for the next erasure, if they do not fit its entry. From format 4 on.
    case erasedKeys(KeyHashes)
    /// The replicas have different states of an entity: requests for it are refused.
    case quarantine(String)
    /// Ends a quarantine.
    case release(String)
    /// The entry's timers are found by the bytes of their ids and names. From format 4 on, it is the last action of
    /// every entry that sets or cancels a timer. In older ones, texts that Swift calls equal name the same timer.
    case compareBytes
    /// From now on the shard remembers idempotency keys for this long. From format 4 on.
    case rememberKeys(milliseconds: Int64)
    /// From now on the shard keeps generated keys for a shorter time than chosen ones. From cluster format 10 on.
    case separateKeys
}

/// What is kept forever about an erased entity: a keyed hash of its id, the erasure's revision, so that a new entity of
/// that id continues it, and its entries.
package struct Erasure: Codable, Hashable, Sendable {
    /// XXH64 of the id, keyed with `pepper`.
    package var entity: UInt64
    /// Random, and the same for all erasures of a shard. With it, guessed ids can be checked; the id itself is not
    /// stored.
    package var pepper: UniqueID
    /// The erasure's revision, one more than the last event's. Release 0.2.0 writes the last event's.
    package var revision: UInt64
    /// The entity's entries in the shard's log from `first` on, and older ones whose answers a session still has.
    /// Ascending, each as the difference to the one before.
    package var entries: [UInt64]
    /// Hashes of the idempotency keys that were used for it, so that a retry of an erased command is not executed
    /// again.
    package var keys: [UInt64]
    /// Each replica looks for the entity's entries before this one itself: the owner had trimmed them, or they are too
    /// many to list. Nil if all are listed.
    package var first: UInt64?
    /// The hash of the erasure's own idempotency key. From format 4 on.
    package var request: UInt64?
    /// When the entity was erased, in milliseconds since 1970; nil from release 0.9 and earlier. The
    /// entry's own time does not tell, because a restore appends erasures with the time of the copy's last record.
    package var time: Int64?

    package init(
        entity: UInt64, pepper: UniqueID, revision: UInt64, entries: [UInt64], keys: [UInt64], first: UInt64? = nil
    ) {
        self.first = first
        self.entity = entity
        self.pepper = pepper
        self.revision = revision
        self.entries = entries
        self.keys = keys
    }

    package static func hash(_ entity: [UInt8], _ pepper: UniqueID) -> UInt64 {
        entity.withUnsafeBytes { hash($0, pepper) }
    }

    package static func hash(_ entity: UnsafeRawBufferPointer, _ pepper: UniqueID) -> UInt64 {
        Checksum.xxh64(entity, seed: pepper.high) ^ Checksum.xxh64(entity, seed: pepper.low)
    }

    /// The hash of an entity's idempotency key.
    package static func hash(_ entity: [UInt8], key: [UInt8], _ pepper: UniqueID) -> UInt64 {
        Checksum.xxh64(key, seed: hash(entity, pepper))
    }
}

/// Hashes of idempotency keys. As JSON one text in base64url, which is half as long as a list of numbers.
package struct KeyHashes: Codable, Hashable, Sendable {
    package var hashes: [UInt64]

    package init(_ hashes: [UInt64] = []) { self.hashes = hashes }

    package init(from decoder: any Decoder) throws {
        guard let bytes = Base64URL.decode(try decoder.singleValueContainer().decode(String.self)) else {
            throw MalformedBytes("the hashes of keys are not in base64url")
        }
        var reader = ByteReader(bytes)
        hashes = []
        while !reader.isAtEnd { hashes.append(try reader.read()) }
    }

    package func encode(to encoder: any Encoder) throws {
        var writer = ByteWriter(reserving: 8 * hashes.count)
        for hash in hashes { writer.write(hash) }
        var container = encoder.singleValueContainer()
        try container.encode(Base64URL.encode(writer.bytes))
    }
}

/// A command by name, as it is recorded.
package struct FollowUp: Codable, Hashable, Sendable {
    package var command: String
    package var payload: JSONText

    package init(_ message: EncodedMessage) {
        command = message.name
        payload = JSONText(checked: message.payload)
    }

    /// Stands for `refused: .ignore`. No kind can have a command of this name. Nodes of release 0.11 would drop a new
    /// field from their checkpoints, but they keep this, and leave such a refusal pending for a newer leader.
    static let ignore = FollowUp(EncodedMessage(name: "?ignore", payload: Array("{}".utf8)))
}

package struct EntityMessage: Codable, Hashable, Sendable {
    package var kind: String
    package var id: String
    package var command: String
    package var payload: JSONText
    /// The command to the sender when the receiver accepts; `refused` when it refuses.
    package var replied: FollowUp?
    package var refused: FollowUp?
    /// As `Action.flow`.
    package var flow: UInt64?

    /// The command that the sender gets after a refusal.
    package var refusalFollowUp: FollowUp? { refused == .ignore ? nil : refused }

    /// Whether the sender handles this refusal, or has said that it ignores it. It can only ignore an error that the
    /// receiver's `decide` has thrown, and all other refusals have no value.
    package func expects(refusal json: [UInt8]) -> Bool {
        refused == .ignore ? !json.isEmpty && !json.elementsEqual("null".utf8) : refused != nil
    }
}

package struct TimerOrder: Codable, Hashable, Sendable {
    package var name: String
    /// Milliseconds after the decision.
    package var after: Int64
    /// The interval of a repeating timer, in milliseconds.
    package var every: Int64?
    /// The calendar of a repeating timer: `after` is then the time to the next run, and the entry that completes the
    /// timer sets it again.
    package var schedule: Schedule?
    package var command: String
    package var payload: JSONText
    /// Whether a pending timer of that name stays instead. Never recorded: the owner leaves the action out then.
    package var unlessPending = false

    private enum CodingKeys: String, CodingKey { case name, after, every, schedule, command, payload }
}

package struct EffectOrder: Codable, Hashable, Sendable {
    package var effect: String
    package var payload: JSONText
    /// The command to the entity once the handler has succeeded; `failed` if it gives up.
    package var done: FollowUp?
    package var failed: FollowUp?
    /// Random: makes the effect's key unique across clusters and restored copies. Nil below format floor 3.
    package var nonce: UInt64?
    /// The number of the shard that asked for it, if a restore has moved its entity to another. Its key keeps that
    /// shard's name, as the handler may have seen it. From format 4 on.
    package var shard: Int?
    /// As `Action.flow`.
    package var flow: UInt64?
}

extension Action {
    /// For a message or effect: the log index of the command that began it, directly or through follow-ups. In that
    /// command's own entry it is 0. Nil below format floor 3.
    package var flow: UInt64? {
        get {
            switch self {
            case .tell(let message): message.flow
            case .perform(let order): order.flow
            default: nil
            }
        }
        set {
            switch self {
            case .tell(var message):
                message.flow = newValue
                self = .tell(message)
            case .perform(var order):
                order.flow = newValue
                self = .perform(order)
            default: break
            }
        }
    }
}

/// A part of a shard's open work that its owner finds without scanning all timers.
package enum WorkFilter: Hashable, Sendable {
    /// Messages, effects and parked timers.
    case outbox
    case timers(of: String)
    /// One of the messages and effects that the entity's command at this index began; a parked one if there is any.
    case flow(of: String, LogIndex)
}

package struct Parked: Codable, Hashable, Sendable {
    package var work: UInt64
    package var reason: String

    package init(work: UInt64, reason: String) {
        self.work = work
        self.reason = reason
    }
}

extension Action: Codable {
    private enum Key: String, CodingKey {
        case tell, timer, cancel, perform, done, park, retry, drop, erase, erasedKeys, quarantine, release
        case compareBytes, rememberKeys, separateKeys
        case restored = "lineage"
    }

    package init(from decoder: any Decoder) throws {
        let values = try decoder.container(keyedBy: Key.self)
        guard let key = values.allKeys.first else {
            throw DecodingError.dataCorrupted(
                DecodingError.Context(
                    codingPath: decoder.codingPath, debugDescription: "an action that this version does not know"))
        }
        self =
            switch key {
            case .tell: .tell(try values.decode(EntityMessage.self, forKey: key))
            case .timer: .timer(try values.decode(TimerOrder.self, forKey: key))
            case .cancel: .cancel(try values.decode(String.self, forKey: key))
            case .perform: .perform(try values.decode(EffectOrder.self, forKey: key))
            case .done: .done(try values.decode([UInt64].self, forKey: key))
            case .park: .park(try values.decode(Parked.self, forKey: key))
            case .retry: .retry(try values.decode(UInt64.self, forKey: key))
            case .drop: .drop(try values.decode(UInt64.self, forKey: key))
            case .restored: .restored(clusterHash: try values.decode(UInt64.self, forKey: key))
            case .erase: .erase(try values.decode(Erasure.self, forKey: key))
            case .erasedKeys: .erasedKeys(try values.decode(KeyHashes.self, forKey: key))
            case .compareBytes: .compareBytes
            case .separateKeys: .separateKeys
            case .rememberKeys: .rememberKeys(milliseconds: try values.decode(Int64.self, forKey: key))
            case .quarantine: .quarantine(try values.decode(String.self, forKey: key))
            case .release: .release(try values.decode(String.self, forKey: key))
            }
    }

    package func encode(to encoder: any Encoder) throws {
        var values = encoder.container(keyedBy: Key.self)
        switch self {
        case .tell(let message): try values.encode(message, forKey: .tell)
        case .timer(let order): try values.encode(order, forKey: .timer)
        case .cancel(let name): try values.encode(name, forKey: .cancel)
        case .perform(let order): try values.encode(order, forKey: .perform)
        case .done(let numbers): try values.encode(numbers, forKey: .done)
        case .park(let parked): try values.encode(parked, forKey: .park)
        case .retry(let number): try values.encode(number, forKey: .retry)
        case .drop(let number): try values.encode(number, forKey: .drop)
        case .restored(let hash): try values.encode(hash, forKey: .restored)
        case .erase(let erasure): try values.encode(erasure, forKey: .erase)
        case .erasedKeys(let keys): try values.encode(keys, forKey: .erasedKeys)
        case .separateKeys: try values.encode(true, forKey: .separateKeys)
        case .compareBytes: try values.encode(true, forKey: .compareBytes)
        case .rememberKeys(let milliseconds): try values.encode(milliseconds, forKey: .rememberKeys)
        case .quarantine(let entity): try values.encode(entity, forKey: .quarantine)
        case .release(let entity): try values.encode(entity, forKey: .release)
        }
    }
}

// Replicas read every entry that has actions, and checkpoints store the open ones. So they skip the slow containers of
// `Codable`. A test checks that both ways give the same bytes.

extension Action {
    /// Actions as an entry stores them: a JSON array with the same bytes as from `JSON.encode`.
    package static func json(of actions: [Action]) throws(JSONError) -> [UInt8] {
        // The entry's format has a lower limit than a document.
        if actions.contains(where: \.isDeep) { return try JSON.encode(actions, depth: JSON.depthMax) }
        return JSON.array(actions) { json, action in json.object { action.write(to: &$0) } }
    }

    /// As `JSON.decode` reads them.
    package static func list(from json: [UInt8]) throws(JSONError) -> [Action] {
        var actions: [Action] = []
        try JSON.read(json) { json in try json.forEachElement { actions.append(try Action(json: $0)) } }
        return actions
    }

    private static func numbers(in json: JSONReader) throws -> [UInt64] {
        var numbers: [UInt64] = []
        try json.forEachElement { numbers.append(try $0.uint64()) }
        return numbers
    }

    package init(json: JSONReader) throws {
        let (key, value) = try json.onlyMember()
        self =
            switch key {
            case "tell": .tell(try EntityMessage(json: value))
            case "done": .done(try Self.numbers(in: value))
            case "timer": .timer(try TimerOrder(json: value))
            case "cancel": .cancel(try value.string())
            case "perform": .perform(try EffectOrder(json: value))
            case "compareBytes": .compareBytes
            default: try json.value()
            }
    }

    /// Whether it may be nested too deeply for an entry; `JSON.encode` then checks exactly.
    private var isDeep: Bool {
        func isDeep(_ payload: JSONText?) -> Bool { payload?.isDeeper(than: JSON.depthMax - 4) ?? false }
        return switch self {
        case .tell(let message):
            isDeep(message.payload) || isDeep(message.replied?.payload) || isDeep(message.refused?.payload)
        case .timer(let order): isDeep(order.payload)
        case .perform(let order): isDeep(order.payload) || isDeep(order.done?.payload) || isDeep(order.failed?.payload)
        default: false
        }
    }

    /// Writes the only member of its object.
    package func write(to json: inout JSONWriter) {
        switch self {
        case .tell(let message): json.object("tell") { message.write(to: &$0) }
        case .timer(let order): json.object("timer") { order.write(to: &$0) }
        case .cancel(let name): json.member("cancel", name)
        case .perform(let order): json.object("perform") { order.write(to: &$0) }
        case .done(let numbers): json.array("done", numbers) { $0.value($1) }
        case .park(let parked): json.member("park", parked)
        case .retry(let number): json.member("retry", number)
        case .drop(let number): json.member("drop", number)
        case .restored(let hash): json.member("lineage", hash)
        case .erase(let erasure): json.member("erase", erasure)
        case .erasedKeys(let keys): json.member("erasedKeys", keys)
        case .separateKeys: json.member("separateKeys", true)
        case .compareBytes: json.member("compareBytes", true)
        case .rememberKeys(let milliseconds): json.member("rememberKeys", milliseconds)
        case .quarantine(let entity): json.member("quarantine", entity)
        case .release(let entity): json.member("release", entity)
        }
    }
}

extension EntityMessage {
    fileprivate init(json: JSONReader) throws {
        self.init(
            kind: try json.member("kind").string(), id: try json.member("id").string(),
            command: try json.member("command").string(),
            payload: try json.member("payload").text(), replied: try json.optionalMember("replied").map(FollowUp.init),
            refused: try json.optionalMember("refused").map(FollowUp.init),
            flow: try json.optionalMember("flow")?.uint64())
    }

    fileprivate func write(to json: inout JSONWriter) {
        json.member("kind", kind)
        json.member("id", id)
        json.member("command", command)
        json.member("payload", payload)
        if let replied { json.object("replied") { replied.write(to: &$0) } }
        if let refused { json.object("refused") { refused.write(to: &$0) } }
        if let flow { json.member("flow", flow) }
    }
}

extension TimerOrder {
    fileprivate init(json: JSONReader) throws {
        self.init(
            name: try json.member("name").string(), after: try json.member("after").int64(),
            every: try json.optionalMember("every")?.int64(),
            schedule: try json.optionalMember("schedule").map {
                Schedule(cron: try $0.member("cron").string(), zone: try $0.member("zone").string())
            }, command: try json.member("command").string(), payload: try json.member("payload").text())
    }

    fileprivate func write(to json: inout JSONWriter) {
        json.member("name", name)
        json.member("after", after)
        if let every { json.member("every", every) }
        if let schedule {
            json.object("schedule") { json in
                json.member("cron", schedule.cron)
                json.member("zone", schedule.zone)
            }
        }
        json.member("command", command)
        json.member("payload", payload)
    }
}

extension EffectOrder {
    fileprivate init(json: JSONReader) throws {
        self.init(
            effect: try json.member("effect").string(), payload: try json.member("payload").text(),
            done: try json.optionalMember("done").map(FollowUp.init),
            failed: try json.optionalMember("failed").map(FollowUp.init),
            nonce: try json.optionalMember("nonce")?.uint64(),
            shard: try json.optionalMember("shard").map { Int(clamping: try $0.int64()) },
            flow: try json.optionalMember("flow")?.uint64())
    }

    fileprivate func write(to json: inout JSONWriter) {
        json.member("effect", effect)
        json.member("payload", payload)
        if let done { json.object("done") { done.write(to: &$0) } }
        if let failed { json.object("failed") { failed.write(to: &$0) } }
        if let nonce { json.member("nonce", nonce) }
        if let shard { json.member("shard", Int64(shard)) }
        if let flow { json.member("flow", flow) }
    }
}

extension FollowUp {
    fileprivate init(json: JSONReader) throws {
        command = try json.member("command").string()
        payload = try json.member("payload").text()
    }

    fileprivate func write(to json: inout JSONWriter) {
        json.member("command", command)
        json.member("payload", payload)
    }
}
