package import HoldfastEntities
package import HoldfastPrimitives

/// The idempotency keys that a shard remembers, from its owner. The JSON keys are part of the public interface.
package struct ShardKeys: Codable, Hashable, Sendable {
    /// How long it remembers each at least.
    package var rememberSeconds: Int64
    package var count: Int
    /// With this many, it refuses commands with new keys.
    package var max: Int

    package init(window: Span, count: Int, max: Int) {
        (rememberSeconds, self.count, self.max) = (window.milliseconds / 1_000, count, max)
    }
}

/// Asks a shard to remember idempotency keys for another time. From wire version 4 on.
package struct KeyWindowChange: Hashable, Sendable {
    package var seconds: Int64
    /// Whether a longer window that was set before stays.
    package var keepsLonger: Bool

    /// - Throws: `.malformed` outside of `Limits.keyWindowSeconds`.
    package init(seconds: Int64, keepsLonger: Bool) throws(Failure) {
        guard Limits.keyWindowSeconds.contains(seconds) else {
            throw Failure(
                .malformed,
                "keys cannot be remembered for \(seconds) s: 1 second to 3650 days are possible. Nothing was changed")
        }
        (self.seconds, self.keepsLonger) = (seconds, keepsLonger)
    }

    func write(to writer: inout ByteWriter) {
        writer.write(seconds)
        writer.write(keepsLonger)
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        let (seconds, keepsLonger) = (try reader.read(Int64.self), try reader.readBool())
        do throws(Failure) { try self.init(seconds: seconds, keepsLonger: keepsLonger) } catch {
            throw MalformedBytes(error.message)
        }
    }
}

extension Failure {
    package static let keyWindowNeedsFinalize = Failure(
        Code("format-holdout"),
        "the time for which keys are remembered cannot be set while the cluster allows nodes of an older release, which "
            + "would forget them earlier. Nothing was changed. Upgrade every node, run `holdfast cluster finalize`, and "
            + "try again")
}
