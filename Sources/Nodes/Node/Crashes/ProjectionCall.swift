internal import HoldfastClient
internal import HoldfastPrimitives

/// One call of a projection's code, as a node's crash record names it. Like a `HandlerCall`, it has no entity's ID.
///
/// Every node meets the same events, and meets them again after a restart. So the next process does not repeat a call
/// that has trapped, but fails it with `Crashed`, as if the projection had thrown that error.
struct ProjectionCall: Hashable, Sendable {
    /// A hash of the projection's name and version, and of the event's kind.
    let source: UInt64
    /// All zero for the creation of the tables.
    let place: EventPlace

    static let byteCount = 32
    /// It shares its record with `HandlerCall`, which has the tags 1 and 2.
    private static let tag: UInt8 = 3

    static func source(_ projection: String, version: Int, kind: String) -> UInt64 {
        Checksum.xxh64(Array("\(projection) \(version) \(kind)".utf8))
    }

    init(source: UInt64, place: EventPlace) {
        self.source = source
        self.place = place
    }

    init(creatingTablesOf projection: String, version: Int) {
        self.init(
            source: Self.source(projection, version: version, kind: ""),
            place: EventPlace(shard: 0, index: 0, revision: 0))
    }

    /// Nil if the bytes name no such call.
    init?(encoded bytes: [UInt8]) {
        var reader = ByteReader(bytes)
        do throws(MalformedBytes) {
            guard try reader.read(UInt8.self) == Self.tag else { return nil }
            let source = try reader.read(UInt64.self)
            let (shard, index) = (try reader.read(UInt32.self), try reader.read(UInt64.self))
            self.init(source: source, place: EventPlace(shard: Int(shard), index: index, revision: try reader.read()))
        } catch { return nil }
    }

    var encoded: [UInt8] {
        var writer = ByteWriter(reserving: Self.byteCount)
        writer.write(Self.tag)
        writer.write(source)
        writer.write(UInt32(clamping: place.shard))
        writer.write(place.index)
        writer.write(place.revision)
        return writer.bytes
    }

    struct Crashed: Error, CustomStringConvertible {
        var description: String {
            "the projection has crashed an earlier process of this node here. Repair it, and raise its version or "
                + "restart the node once more"
        }
    }
}

/// Wraps the function that creates a projection's tables, so that a trap in it is recorded.
package func recordingTraps<Database>(
    ofProjection name: String, version: Int, _ makeTables: @escaping @Sendable (Database) throws -> Void
) -> @Sendable (Database) throws -> Void {
    let call = ProjectionCall(creatingTablesOf: name, version: version).encoded
    return { database in try RunningHandler.run(call) { try makeTables(database) } }
}

extension ClusterAccess {
    /// The calls that this process must not repeat. A client has no crash record.
    func crashedProjections() async throws -> [ProjectionCall] {
        try await (self as? Node)?.onLoop { $0.executionFile?.crashedProjections } ?? []
    }
}
