package import HoldfastPrimitives
internal import Synchronization

/// One call of an application's handler, as a node's crash record names it. It has no entity's id, which an erasure
/// would have to find.
package enum HandlerCall: Hashable, Sendable {
    case change(consumer: String, EventPlace)
    case effect(name: String, group: GroupID, work: UInt64)

    /// The size of the encoded form, which has room for a name of 64 bytes.
    package static let byteCount = 128

    /// Nil if the bytes name no call, as when they are zero.
    package init?(encoded bytes: [UInt8]) {
        var reader = ByteReader(bytes)
        do throws(MalformedBytes) {
            let (tag, name) = (try reader.read(UInt8.self), try reader.readShortString())
            let (part, number) = (try reader.read(UInt32.self), try reader.read(UInt64.self))
            switch tag {
            case 1:
                let place = EventPlace(shard: Int(part), index: number, revision: try reader.read())
                self = .change(consumer: name, place)
            case 2: self = .effect(name: name, group: GroupID(part), work: number)
            default: return nil
            }
        } catch { return nil }
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter(reserving: Self.byteCount)
        switch self {
        case .change(let consumer, let place):
            writer.write(UInt8(1))
            writer.writeShort(consumer)
            writer.write(UInt32(clamping: place.shard))
            writer.write(place.index)
            writer.write(place.revision)
        case .effect(let name, let group, let work):
            writer.write(UInt8(2))
            writer.writeShort(name)
            writer.write(group.rawValue)
            writer.write(work)
        }
        return writer.bytes
    }

    /// Runs the handler, so that a trap in its task, or in a task that inherits from it, is attributed to this call.
    package func run(_ handler: () async throws -> Void) async throws {
        let running = RunningHandler(encoded)
        defer { running.hasEnded.store(true, ordering: .relaxed) }
        try await RunningHandler.current.withValue(running) { try await handler() }
    }
}

/// Tells a signal handler which call the trapping task belongs to.
///
/// Many handlers run at once, on any thread, so only the task shows which one has trapped. Nothing is written before
/// the trap, so a process that is killed accuses no handler.
package final class RunningHandler: @unchecked Sendable {
    fileprivate static let current = TaskLocal<RunningHandler?>(wrappedValue: nil)

    fileprivate let hasEnded = Atomic(false)
    /// Never changes after `init`.
    private let bytes = UnsafeMutableRawBufferPointer.allocate(byteCount: HandlerCall.byteCount, alignment: 1)

    fileprivate init(_ encoded: [UInt8]) {
        bytes.initializeMemory(as: UInt8.self, repeating: 0)
        if encoded.count <= bytes.count { encoded.withUnsafeBytes { bytes.copyMemory(from: $0) } }
    }

    deinit { bytes.deallocate() }

    /// Runs synchronous code, so that a trap in it is attributed to the encoded call. It needs no task.
    package static func run(_ encoded: [UInt8], _ body: () throws -> Void) rethrows {
        let running = RunningHandler(encoded)
        defer { running.hasEnded.store(true, ordering: .relaxed) }
        try current.withValue(running, operation: body)
    }

    /// The encoded call of the current task; nil outside of a handler. Only the first use takes a lock or allocates.
    package static var encodedCall: UnsafeRawPointer? {
        guard let running = current.get(), !running.hasEnded.load(ordering: .relaxed) else { return nil }
        return UnsafeRawPointer(running.bytes.baseAddress)
    }
}

/// A node, which may have found at its start that a handler has crashed its last process.
package protocol HandlerCrashSource: Sendable {
    /// The call that has crashed, until the cluster knows of it.
    var unreportedCrash: HandlerCall? { get async }
}
