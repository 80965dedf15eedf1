import HoldfastPrimitives

/// The name of one entity among those of its kind: UTF-8, 1 to 512 bytes. Any characters; compared byte by byte.
public struct EntityID: Hashable, Sendable, CustomStringConvertible {
    /// UTF-8.
    public let bytes: [UInt8]

    /// - Throws: `.malformed` for the empty text and for more than 512 bytes.
    public init(_ text: String) throws(Failure) {
        try self.init(utf8: Array(text.utf8))
    }

    /// - Throws: `.malformed` for bytes that are not UTF-8, for none and for more than 512.
    public init(utf8 bytes: [UInt8]) throws(Failure) {
        try Self.validate(bytes)
        self.bytes = bytes
    }

    fileprivate init(unchecked bytes: [UInt8]) { self.bytes = bytes }

    /// Throws what `init(utf8:)` would.
    public static func validate(_ bytes: [UInt8]) throws(Failure) {
        guard !bytes.isEmpty else {
            throw Failure(.malformed, "the entity id is empty; it must have 1 to 512 bytes of UTF-8")
        }
        guard Limits.entityIDBytes.contains(bytes.count) else {
            throw Failure(
                .malformed, "the entity id has \(bytes.count) bytes; at most \(Limits.entityIDBytes.upperBound) fit")
        }
        guard isUTF8(bytes) else { throw Failure(.malformed, "the entity id is not UTF-8") }
    }

    /// The shard that contains this entity, of `count` shards of its kind. It never changes, as it decides where data
    /// is stored.
    /// - Parameter hasTags: false for a kind of an older cluster that was created without tags.
    public func shard(of count: Int, hasTags: Bool = true) -> Int {
        precondition(count > 0, "an entity cannot be in one of \(count) shards")
        return Sharding(shards: count, isTagged: hasTags).shard(of: bytes)
    }

    public var description: String { String(decoding: bytes, as: UTF8.self) }
}

/// One shard of a kind; `counter/7` as text.
public struct ShardID: Hashable, Comparable, Sendable, LosslessStringConvertible {
    /// The kind's stable name.
    public var kind: String
    /// 0 ..< the kind's number of shards.
    public var number: Int

    /// The shard `number` of a kind.
    public init(kind: String, number: Int) {
        self.kind = kind
        self.number = number
    }

    /// Reads `counter/7`; nil for anything else.
    public init?(_ text: String) {
        guard let slash = text.lastIndex(of: "/") else { return nil }
        let kind = String(text[..<slash])
        let digits = text[text.index(after: slash)...]
        guard StableName.isValid(kind), digits.utf8.allSatisfy({ (0x30...0x39).contains($0) }),
            let number = Int(digits), "\(number)" == digits
        else { return nil }
        self.init(kind: kind, number: number)
    }

    public var description: String { "\(kind)/\(number)" }

    public static func < (left: ShardID, right: ShardID) -> Bool {
        (left.kind, left.number) < (right.kind, right.number)
    }
}

/// A message and the entity that it is for. Any node can route it.
public struct ShardEnvelope<Message: Sendable>: Sendable {
    /// The receiver.
    public var entityID: EntityID
    /// What is sent.
    public var message: Message

    /// A message for an entity.
    public init(_ entityID: EntityID, _ message: Message) {
        self.entityID = entityID
        self.message = message
    }

    /// A message for the entity with this id. If the id does not have 1 to 512 bytes, sending the envelope fails with
    /// `.malformed`.
    public init(_ entityID: some StringProtocol, _ message: Message) {
        self.init(EntityID(unchecked: Array(entityID.utf8)), message)
    }
}

extension ShardEnvelope: Equatable where Message: Equatable {}
extension ShardEnvelope: Hashable where Message: Hashable {}
