import HoldfastDirectory
import HoldfastPrimitives
import HoldfastProtocol
import HoldfastRaft
import HoldfastShards
import NIOCore

@testable import HoldfastEngine
@testable import HoldfastJSON
@testable import HoldfastJournal
@testable import HoldfastTransport

/// A decoder of external bytes: from the network, or from a file that may be damaged.
///
/// `run` must return or throw for any bytes. Accepted bytes are encoded again. Entries, which are stored with
/// checksums, must give the same bytes; other messages must give bytes with the same meaning.
enum FuzzTarget: String, CaseIterable, Sendable {
    case frames, handshake, peer, request, response, entry, configuration, checkpoint, json, directory, positions, note,
        connection, http, batch, load, piece, erasures, listing, expression

    struct Ambiguous: Error, CustomStringConvertible {
        var description: String
    }

    func run(_ bytes: [UInt8]) throws {
        switch self {
        case .frames: try frames(bytes)
        case .handshake: try same(HandshakeMessage(bytes).encoded(), asStartOf: bytes)
        case .peer:
            try decodeAll(bytes) { reader in
                let message = try reader.readPeerMessage()
                return { $0.write(message) }
            }
        case .request:
            try decodeAll(bytes) { reader in
                let request = try reader.readRequest()
                return { $0.write(request) }
            }
        case .response:
            try decodeAll(bytes) { reader in
                let response = try reader.readResponse()
                return { $0.write(response) }
            }
        case .entry: try entry(bytes)
        case .configuration: try decodeConfiguration(bytes)
        case .checkpoint: try checkpoint(bytes)
        case .json: try json(bytes)
        case .directory: try directory(bytes)
        case .positions: try positions(bytes)
        case .note:
            let line = String(decoding: bytes, as: UTF8.self)
            guard let note = WALNote(line: line) else { throw MalformedBytes("no note") }
            guard WALNote(line: note.line) == note else { throw Ambiguous(description: line) }
        case .connection: try FuzzedNode().take(bytes)
        case .http: try http(bytes)
        case .batch: try batch(bytes)
        case .load: try load(bytes)
        case .piece: try piece(bytes)
        case .erasures: try erasures(bytes)
        case .listing: try listing(bytes)
        case .expression: try expression(bytes)
        }
    }

    /// The digest in a record of format 2 is checked with its entry, not by the decoder.
    private func entry(_ bytes: [UInt8]) throws {
        let encoded = try EntryRecord(encoded: bytes).encoded()
        guard bytes[0] == 2, encoded.count == bytes.count else { return try same(encoded, as: bytes) }
        let digest = Int(bytes[1]) - 8..<Int(bytes[1])
        var sealed = bytes
        sealed[digest] = encoded[digest]
        try same(encoded, as: sealed)
    }

    /// A checkpoint has several encodings: it contains JSON and sets, and older formats are read. A digest is taken of
    /// the bytes that were sent, so that does no harm.
    private func checkpoint(_ bytes: [UInt8]) throws {
        let read = try ShardCheckpoint(encoded: bytes)
        let once = read.encoded()
        guard let again = try? ShardCheckpoint(encoded: once), again.encoded() == once,
            again.entities.map({ $0.stored() }) == read.entities.map({ $0.stored() }),
            (again.work, again.tombstones) == (read.work, read.tombstones)
        else { throw Ambiguous(description: "\(bytes) is read as \(once)") }
    }

    /// Splits the bytes as the first byte says, as a network may do.
    private func frames(_ bytes: [UInt8]) throws {
        guard let first = bytes.first else { throw MalformedBytes("no bytes") }
        var decoder = FrameDecoder(limit: 1 << 16)
        var rest = bytes.dropFirst()
        while !rest.isEmpty {
            var piece = ByteBuffer(bytes: rest.prefix(Int(first) + 1))
            rest = rest.dropFirst(Int(first) + 1)
            while let payload = try decoder.next(&piece) {
                var again = ByteBuffer()
                again.writeFrame(payload)
                var second = FrameDecoder(limit: 1 << 16)
                guard try second.next(&again) == payload else {
                    throw Ambiguous(description: "a frame of \(payload.count) bytes")
                }
            }
        }
        if decoder.isMidFrame { throw MalformedBytes("it ends in mid-frame") }
    }

    private func decodeAll(
        _ bytes: [UInt8], _ read: (inout ByteReader) throws -> (inout ByteWriter) -> Void
    ) throws {
        let once = try Self.again(bytes, read)
        // A later version may encode this differently (a negative time), but the meaning here must be the same.
        guard try Self.again(once, read) == once else { throw Ambiguous(description: "\(bytes) is read as \(once)") }
    }

    private static func again(
        _ bytes: [UInt8], _ read: (inout ByteReader) throws -> (inout ByteWriter) -> Void
    ) throws -> [UInt8] {
        var reader = ByteReader(bytes)
        let write = try read(&reader)
        try reader.finish()
        var writer = ByteWriter(reserving: bytes.count)
        write(&writer)
        return writer.bytes
    }

    private func decodeConfiguration(_ bytes: [UInt8]) throws {
        let configuration = try Configuration(decoding: bytes)
        guard try Configuration(decoding: configuration.encoded()) == configuration else {
            throw Ambiguous(description: "\(configuration)")
        }
    }

    private func json(_ bytes: [UInt8]) throws {
        let value = try JSONValue.parse(bytes)
        let text = value.serialized()
        guard try JSONValue.parse(text) == value, try JSONValue.parse(value.serializedForPeople()) == value else {
            throw Ambiguous(description: String(decoding: text, as: UTF8.self))
        }
        try JSON.validate(bytes)
    }

    private func directory(_ bytes: [UInt8]) throws {
        if let command = try? JSON.decode(DirectoryCommand.self, from: bytes) {
            _ = try JSON.encode(command)
        } else {
            _ = try JSON.encode(JSON.decode(DirectoryEvent.self, from: bytes))
        }
    }

    private func positions(_ bytes: [UInt8]) throws {
        guard let count = bytes.first else { throw MalformedBytes("no bytes") }
        let rest = Array(bytes.dropFirst())
        let found = rest.withUnsafeBytes { PositionCodec.decode($0, count: Int(count)) }
        let hashes = rest.withUnsafeBytes { PositionCodec.decodeHashes($0, count: Int(count)) }
        guard let found else {
            guard hashes != nil else { throw MalformedBytes("no positions") }
            return
        }
        let again = PositionCodec.encode(found)
        guard again.withUnsafeBytes({ PositionCodec.decode($0, count: Int(count)) }) == found else {
            throw Ambiguous(description: "\(found)")
        }
    }

    private func same(_ again: [UInt8], as bytes: [UInt8]) throws {
        guard again == bytes else { throw Ambiguous(description: "\(bytes) is read as \(again)") }
    }

    /// Later versions may append fields, which this one ignores.
    private func same(_ again: [UInt8], asStartOf bytes: [UInt8]) throws {
        guard bytes.starts(with: again) else { throw Ambiguous(description: "\(bytes) is read as \(again)") }
    }
}
