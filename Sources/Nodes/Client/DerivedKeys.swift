internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol

/// Derives the keys of a route's commands from its request's key, so that a retry of the request repeats none of them.
///
/// A key has the form `KEY command NUMBER`, where the number counts the commands to one entity. It covers neither the
/// command's name nor its payload, so a retry that sends something else, as after a rollout, conflicts instead of
/// counting again. The key is never the request's own, which the handler may pass to another command.
package actor DerivedKeys {
    /// The commands that are numbered together.
    struct Series: Hashable {
        var kind: String
        /// The entity, or the tag of an atomic request.
        var target: [UInt8]
        var isAtomic = false

        /// Atomic requests may overlap in any of a tag's entities.
        static func atomic(_ request: AtomicRequest) -> Series {
            Series(kind: request.kind, target: Array(Sharding.tag(of: request.parts[0].entity) ?? []), isAtomic: true)
        }
    }

    private let requestKey: String
    private var used: [Series: Int] = [:]
    /// Has an entry for each series with a command in flight.
    private var waiting: [Series: [CheckedContinuation<Void, Never>]] = [:]

    package init(requestKey: String) { self.requestKey = requestKey }

    /// The key for the next command of a series. Call `end` after its response.
    ///
    /// It waits for the previous command of the series. Otherwise, concurrent commands that start in another order in
    /// a retry could get a number that is still unused.
    /// - Throws: `.malformed` if the request's key is invalid.
    func begin(_ series: Series) async throws(Failure) -> String {
        _ = try RequestID(key: requestKey)
        if waiting[series] == nil {
            waiting[series] = []
        } else {
            await withCheckedContinuation { waiting[series]?.append($0) }
        }
        let key = "\(requestKey) \(series.isAtomic ? "atomic" : "command") \(used[series, default: 0] + 1)"
        let bytes = Array(key.utf8)
        guard bytes.count > Limits.requestKeyBytes.upperBound else { return key }
        // The beginning shows whether the key is a generated one.
        return String(decoding: bytes.prefix(128), as: UTF8.self) + " " + hexadecimal(Checksum.xxh64(bytes))
    }

    /// - Parameter failure: nil for a reply or a refusal. A command that was not committed, or has met another one
    ///   under its key, leaves its number to the next one, which may be the handler's own retry.
    func end(_ series: Series, failure: RequestFailure?) {
        if failure?.outcome != .notCommitted, failure?.failure.code != .conflict { used[series, default: 0] += 1 }
        if waiting[series]?.isEmpty == false { waiting[series]?.removeFirst().resume() } else { waiting[series] = nil }
    }
}
