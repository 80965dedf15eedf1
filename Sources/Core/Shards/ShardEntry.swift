internal import HoldfastEntities
internal import HoldfastJSON
package import HoldfastPrimitives

/// An entry whose record concerns the shard and no entity. Each also advances the shard's age.
///
/// The log has no field for the case. It follows from the record's details, and `aging` is stored like `comparisonPoint`.
package enum ShardEntry: Hashable, Sendable {
    /// Lets the shard forget request ids while it accepts no commands.
    case aging
    /// Makes every replica take a checkpoint, so that their states can be compared.
    case comparisonPoint
    /// From here on, a newer version of the kind's code serves the shard. Replicas take a checkpoint here too.
    case activation(version: UInt32)
    /// Activates the owner's version of the code together with its form, which the record contains.
    case form
    /// The JSON of a list of `Action`. Without a version, it is the owner's.
    case actions([UInt8], version: UInt32? = nil)

    /// What a record in the log is.
    /// - Parameter serving: the version of the code that served the shard before it.
    init(_ details: EntryRecord.Details, serving: UInt32) {
        if !details.metadata.isEmpty {
            self = .form
        } else if !details.actions.isEmpty {
            self = .actions(details.actions, version: details.version)
        } else {
            self = details.version > serving ? .activation(version: details.version) : .comparisonPoint
        }
    }
}

extension ShardMachine {
    /// The payload of an entry of type `.record`, to be appended unchanged.
    package mutating func payload(of entry: ShardEntry, wall: WallTime, at instant: Instant, salt: UniqueID) -> [UInt8]
    {
        clock.read(at: instant, wall: wall)
        var details = EntryRecord.Details(
            age: clock.reading, version: runtime.version, salt: salt, metadata: [], actions: [])
        switch entry {
        case .aging: break
        case .comparisonPoint: details.version = version
        case .activation(let next): details.version = next
        case .form:
            var form = runtime.form
            // A node of the previous release would drop them from its checkpoints.
            if !isFinalized { form?.meanings = nil }
            details.metadata = form.flatMap { try? JSON.encode(["form": $0]) } ?? []
        case .actions(let json, let version): (details.actions, details.version) = (json, version ?? runtime.version)
        }
        return EntryRecord(at: clock.time, details: details).encoded()
    }
}
