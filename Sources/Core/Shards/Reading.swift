import HoldfastEntities
import HoldfastJSON
internal import HoldfastPrimitives

extension ShardMachine {
    /// Answers a query.
    ///
    /// With `.newest`, call it only where `submit` may be called.
    public mutating func ask(
        entity: [UInt8], query: String, payload: [UInt8], on view: StateView
    ) -> Reading {
        guard Limits.nameBytes.contains(query.utf8.count) else {
            return .reject(Failure(.unknownQuery, "\(runtime.name) has no query of that name"))
        }
        guard payload.count <= Limits.payloadBytesMax else {
            return .reject(
                Failure(
                    .tooLarge, "\(query) has \(payload.count) bytes; at most \(Limits.payloadBytesMax) fit"))
        }
        return read(entity, on: view) { (value) throws(Failure) in
            try value.answer(query: query, payload: payload)
        }
    }

    /// What must be loaded before the entity can be read; nil if nothing.
    public func loadBeforeRead(of entity: [UInt8], on view: StateView) -> LoadRequest? {
        guard !rebuildsWanted.contains(entity) else { return nil }
        guard let position = entities.position(of: entity) else {
            return hasAllEntities || !Limits.entityIDBytes.contains(entity.count)
                ? nil : load(of: entity)
        }
        guard case .notLoaded = entities.availability(of: position, on: view) else { return nil }
        return load(of: entity)
    }

    /// Answers a query and drops the answer: for a forked copy, which may crash. An empty name asks for the whole
    /// state.
    public func dryRun(entity: [UInt8], query: String, payload: [UInt8], on view: StateView) {
        let value: any EntityValue
        if let position = entities.position(of: entity) {
            guard case .ready(let found, _) = entities.availability(of: position, on: view) else { return }
            value = found
        } else {
            value = runtime.initial
        }
        if query.isEmpty {
            _ = try? value.encoded()
        } else {
            _ = try? value.answer(query: query, payload: payload)
        }
    }

    /// Like `ask`; the answer is the entity's whole state.
    public mutating func askState(entity: [UInt8], on view: StateView) -> Reading {
        read(entity, on: view) { (value) throws(Failure) in
            do throws(Unreadable) {
                return try value.encoded()
            } catch {
                throw Failure(.unstorable, "the entity's state has no JSON: \(error.reason)")
            }
        }
    }

    private mutating func read(
        _ entity: [UInt8], on view: StateView, _ answer: (any EntityValue) throws(Failure) -> [UInt8]
    ) -> Reading {
        do throws(Failure) {
            try checkAvailability(of: entity)
            guard let position = entities.position(of: entity) else {
                try EntityID.validate(entity)
                // A read creates no slot for an entity that does not exist.
                guard hasAllEntities else { return .needs(load(of: entity)) }
                return .answer(
                    ReadAnswer(json: try answer(runtime.initial), revision: unsavedOrigin(of: entity)),
                    after: applied)
            }
            switch entities.availability(of: position, on: view) {
            case .notLoaded: return .needs(load(of: entity))
            case .quarantined(let reason): throw Self.quarantined(entity, reason)
            case .ready(let value, let revision):
                entities.settle(position)
                return .answer(
                    ReadAnswer(json: try answer(value), revision: revision),
                    after: view == .newest ? commitBarrier(position) : applied)
            }
        } catch {
            return .reject(error)
        }
    }

}

/// The data for a list of entities that the journal's newest checkpoint lacks.
extension ShardMachine {
    /// Committed states of entities that changed since the checkpoint, in no order, perhaps with duplicates.
    ///
    /// - Returns: nil if a state is not in memory: load what `loadsForListing` returns.
    /// - Complexity: linear in the changes since the last checkpoint; encodes nothing.
    public func changedEntities(where isWanted: ([UInt8]) -> Bool) -> [EntityRow]? {
        var rows: [EntityRow] = []
        for position in positionsAheadOfCheckpoint {
            // Reading `id` would copy the whole slot.
            let id = entities.slots[position].compactID.bytes
            guard isWanted(id) else { continue }
            guard let content = content(of: position) else { return nil }
            rows.append(row(of: position, id: id, content))
        }
        return rows
    }

    @inline(__always)
    func row(of position: Int, id: [UInt8], _ content: EntityRow.Content) -> EntityRow {
        EntityRow(
            entity: id, content: content,
            version: clock.age == nil || entities.slots[position].isUnversioned ? nil : codeID)
    }

    /// Up to `limit` loads of states that `changedEntities` lacks.
    public func loadsForListing(limit: Int, where isWanted: ([UInt8]) -> Bool) -> [LoadRequest] {
        var loads: [LoadRequest] = []
        for position in positionsAheadOfCheckpoint where loads.count < limit {
            guard case .notLoaded = entities.slots[position].base, !isAwaitingCheckpoint(position) else { continue }
            let id = entities.slots[position].id
            if isWanted(id) { loads.append(load(of: id, isRebuild: false)) }
        }
        return loads
    }

    /// States in the current checkpoint may not be in the journal yet.
    private var positionsAheadOfCheckpoint: [Int] { entities.changed + (checkpoint?.entities.map(\.position) ?? []) }
}
