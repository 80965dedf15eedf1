internal import Foundation
internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import Synchronization

/// Converts the expiry in a refusal or a timer, which is in its shard's time, into the real time that the caller must wait.
///
/// A rate limiter under load refuses most requests, so refusals share a recent reading of their shard's time.
final class ShardClocks: Sendable {
    private struct Reading {
        var time: ShardTime
        /// The expiry that caused this reading. A later one may have been set after a jump of the shard's time.
        var horizon: Moment
        let takenAt = ContinuousClock.now

        var age: Duration { .now - takenAt }
    }

    private struct Kind {
        /// It never changes in a running cluster.
        let sharding: Sharding
        /// By shard.
        var readings: [Int: Reading] = [:]
    }

    private static let readingLifetime = Duration.seconds(1)

    private let backend: any GatewayBackend
    private let kinds = Mutex<[String: Kind]>([:])

    init(_ backend: any GatewayBackend) { self.backend = backend }

    /// Nil if the shard's leader must be asked.
    func knownDuration(until end: Moment, for entity: [UInt8], of kind: String) -> Duration? {
        let reading = kinds.withLock { all in all[kind].flatMap { $0.readings[$0.sharding.shard(of: entity)] } }
        guard let reading, end <= reading.horizon, reading.age < Self.readingLifetime else { return nil }
        return reading.time.duration(until: end) - reading.age
    }

    /// Nil if the shard's leader does not respond.
    func duration(until end: Moment, for entity: [UInt8], of kind: String, timeout: Duration) async -> Duration? {
        if let known = knownDuration(until: end, for: entity, of: kind) { return known }
        guard let sharding = await sharding(of: kind, timeout: timeout) else { return nil }
        let shard = sharding.shard(of: entity)
        let question = ShardQuestion(kind: kind, shard: UInt32(shard), .read(.status))
        guard let status: ShardCode = try? await backend.perform(.shard(question), timeout: timeout).decoded() else {
            return nil
        }
        let time = status.time
        kinds.withLock {
            $0[kind, default: Kind(sharding: sharding)].readings[shard] = Reading(time: time, horizon: end)
        }
        return time.duration(until: end)
    }

    private func sharding(of kind: String, timeout: Duration) async -> Sharding? {
        if let known = kinds.withLock({ $0[kind]?.sharding }) { return known }
        return try? await backend.clusterMap(timeout: timeout).kinds.first { $0.name == kind }?.sharding
    }
}
