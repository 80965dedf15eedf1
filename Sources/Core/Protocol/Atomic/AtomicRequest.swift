package import HoldfastEntities
internal import HoldfastJSON
package import HoldfastPrimitives

/// Commands for several entities that take effect together or not at all, or queries that read them at one instant.
///
/// It travels as one command or query to its first entity, with all parts in the payload. So it is routed, limited,
/// retried and guarded against crashes like any other request, and only the shard's leader takes it apart.
package struct AtomicRequest: Hashable, Sendable {
    /// The command or query for one entity.
    package struct Part: Hashable, Sendable {
        package var entity: [UInt8]
        package var message: EncodedMessage
        package var expectedRevision: UInt64?
        /// As in `EntityCommand`.
        package var hasUncheckedTargets = false

        package init(entity: [UInt8], _ message: EncodedMessage, expectedRevision: UInt64? = nil) {
            self.entity = entity
            self.message = message
            self.expectedRevision = expectedRevision
        }

        package var id: String { String(decoding: entity, as: UTF8.self) }
    }

    package let kind: String
    /// Never empty.
    package let parts: [Part]

    /// What logs and traces call the request.
    private static let name = "atomic"
    /// Most requests have no more parts than this.
    static let usualPartsMax = 4

    /// - Throws: if the parts break a rule of atomic requests, with the cause and the remedy.
    package init(kind: String, _ parts: [Part]) throws(Failure) {
        self.kind = kind
        self.parts = parts
        try checkSizes()
        try checkIDs()
    }

    /// The same with payloads that are marked as by `JSON.markedAsExternal`.
    package func markedAsExternal() throws(Failure) -> AtomicRequest {
        var parts = parts
        for index in parts.indices {
            parts[index].message.payload = JSON.markedAsExternal(parts[index].message.payload)
        }
        return try AtomicRequest(kind: kind, parts)
    }

    private func checkSizes() throws(Failure) {
        guard !parts.isEmpty else {
            throw Failure(.malformed, "the atomic request is empty; give it at least one command or query")
        }
        guard parts.count <= Limits.atomicCommandsMax else {
            throw Failure(
                .tooLarge,
                "the atomic request names \(parts.count) entities, and the limit is \(Limits.atomicCommandsMax); "
                    + "nothing happened. Split it, or use a batch if the commands need not take effect together")
        }
        let bytes = parts.reduce(0) { $0 + $1.message.payload.count }
        guard bytes <= Limits.payloadBytesMax else {
            throw Failure(
                .tooLarge,
                "the payloads of the atomic request have \(bytes) bytes together, and the limit is "
                    + "\(Limits.payloadBytesMax); nothing happened. Send fewer or smaller commands")
        }
        let longest = Limits.nameBytes.upperBound
        guard kind.utf8.count <= longest, parts.allSatisfy({ $0.message.name.utf8.count <= longest }) else {
            throw Failure(.malformed, "the name of a kind, command or query has at most \(longest) bytes")
        }
    }

    private func checkIDs() throws(Failure) {
        let first = Sharding.tag(of: parts[0].entity)
        let repeated = firstRepetition
        for (position, part) in parts.enumerated() {
            try EntityID.validate(part.entity)
            guard let tag = Sharding.tag(of: part.entity) else {
                throw Failure(
                    .malformed,
                    "the id “\(part.id)” has no tag; nothing happened. All ids of an atomic request need the same "
                        + "tag, which is a part between colons that begins with @, as in quota:@acme:2026-12")
            }
            guard tag == first else {
                throw Failure(
                    .malformed,
                    "the ids “\(parts[0].id)” and “\(part.id)” have different tags; nothing happened. Give them the "
                        + "same tag, or use a message to change entities with different tags")
            }
            guard position != repeated else {
                throw Failure(
                    .malformed,
                    "the atomic request names “\(part.id)” twice; nothing happened. Send one command or query for "
                        + "each entity")
            }
        }
    }

    /// The position of the first part whose entity an earlier part names too.
    private var firstRepetition: Int? {
        // Comparing a few ids costs less than hashing them.
        if parts.count <= Self.usualPartsMax {
            return parts.indices.first { later in (0..<later).contains { parts[$0].entity == parts[later].entity } }
        }
        var seen = Set<[UInt8]>(minimumCapacity: parts.count)
        return parts.firstIndex { !seen.insert($0.entity).inserted }
    }

    // MARK: On the wire

    /// The request that sends the parts as commands.
    /// - Parameter key: nil for a random one. A session cannot number the request, as it keeps one reply for each number.
    package func command(key: RequestID?, caller: String? = nil) -> EntityCommand {
        var command = EntityCommand(
            kind: kind, entity: parts[0].entity, name: Self.name, payload: encodedParts,
            request: key ?? .key(Array(GeneratedKey.make().utf8)), caller: caller)
        command.isAtomic = true
        return command
    }

    /// The request that sends the parts as queries.
    package var query: EntityQuery {
        var query = EntityQuery(
            kind: kind, entity: parts[0].entity, name: Self.name, payload: encodedParts, consistency: .linearizable)
        query.isAtomic = true
        return query
    }

    private var encodedParts: [UInt8] {
        var writer = ByteWriter(reserving: 128 * parts.count)
        for part in parts {
            writer.writeShort(part.entity)
            writer.writeShort(part.message.name)
            writer.writeLong(part.message.payload)
            writer.write(part.hasUncheckedTargets)
            writer.write(part.expectedRevision != nil)
            if let revision = part.expectedRevision { writer.write(revision) }
        }
        return writer.bytes
    }

    /// Takes a request apart. It checks all rules again, as any client may have encoded it.
    package init(_ request: Request) throws(Failure) {
        switch request {
        case .command(let command) where command.isAtomic:
            try self.init(kind: command.kind, Self.parts(in: command.payload))
        case .query(let query) where query.isAtomic: try self.init(kind: query.kind, Self.parts(in: query.payload))
        default: throw Failure(.malformed, "the request is not atomic")
        }
        guard parts[0].entity == request.subject?.entity else {
            throw Failure(.malformed, "an atomic request must be addressed to its first entity")
        }
    }

    private static func parts(in payload: [UInt8]) throws(Failure) -> [Part] {
        var reader = ByteReader(payload)
        var parts: [Part] = []
        parts.reserveCapacity(usualPartsMax)
        do throws(MalformedBytes) {
            while !reader.isAtEnd {
                var part = Part(
                    entity: try reader.readShort(),
                    EncodedMessage(
                        name: try reader.readShortString(), payload: try reader.readLong(limit: Limits.payloadBytesMax))
                )
                part.hasUncheckedTargets = try reader.readBool()
                if try reader.readBool() { part.expectedRevision = try reader.read(UInt64.self) }
                parts.append(part)
            }
        } catch {
            throw Failure(.malformed, "the atomic request cannot be read: \(error)")
        }
        return parts
    }
}

extension Request {
    /// Whether it carries an `AtomicRequest`.
    package var isAtomic: Bool {
        switch self {
        case .command(let command): command.isAtomic
        case .query(let query): query.isAtomic
        case .history, .shard, .cluster: false
        }
    }

    /// The entities whose code it may run.
    package var entities: [[UInt8]] {
        guard isAtomic else { return subject.map { [$0.entity] } ?? [] }
        return (try? AtomicRequest(self))?.parts.map(\.entity) ?? []
    }
}
