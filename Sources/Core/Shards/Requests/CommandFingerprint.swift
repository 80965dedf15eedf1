import HoldfastJSON
import HoldfastPrimitives

/// Detects a request id that is reused for another command or entity.
///
/// Different spellings of one JSON value are the same command, as a person, a script and a library may each write it
/// differently. Requests of sessions are repeated byte by byte, so their payloads are hashed as they are.
struct CommandFingerprint {
    /// The hash for the entry.
    let recorded: UInt64
    /// The hash of the payload's bytes, which is what release 0.1 recorded.
    private let literal: UInt64

    init(_ command: CommandRequest) {
        guard let request = command.request else {
            (recorded, literal) = (0, 0)
            return
        }
        literal = Self.hash(command, command.payload)
        guard case .key = request, let canonical = Self.canonical(command.payload) else {
            recorded = literal
            return
        }
        recorded = canonical == command.payload ? literal : Self.hash(command, canonical)
    }

    /// Whether a record has the same command, whichever program wrote it.
    func isSame(as other: UInt64) -> Bool { other == recorded || other == literal }

    /// Nil for malformed JSON, which no entity accepts. An empty payload stands for `{}`.
    private static func canonical(_ payload: [UInt8]) -> [UInt8]? {
        try? JSON.canonical(payload.isEmpty ? Array("{}".utf8) : payload)
    }

    private static func hash(_ command: CommandRequest, _ payload: [UInt8]) -> UInt64 {
        var name = command.name
        let seed = name.withUTF8 { Checksum.xxh64(UnsafeRawBufferPointer($0), seed: 0) }
        return Checksum.xxh64(payload, seed: Checksum.xxh64(command.entity, seed: seed))
    }
}
