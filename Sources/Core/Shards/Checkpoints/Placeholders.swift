import HoldfastEntities
internal import HoldfastPrimitives

extension StoredState {
    /// Whether this row only stands in for a state, because a node wrote it without the kind's code.
    ///
    /// A placeholder is `null` without a code version: a node writes version 0, and a copy of its checkpoint has none.
    /// A real state of `null` has a version. The view `journal_status` applies the same rule.
    package var isPlaceholder: Bool { state.withUnsafeBytes { Self.isPlaceholder($0, version: version) } }

    static func isPlaceholder(_ state: UnsafeRawBufferPointer, version: UInt32?) -> Bool {
        (version ?? 0) == 0 && state.elementsEqual(lost)
    }
}

/// A placeholder is rebuilt from its events when it is loaded. If those are trimmed, it stays in memory as an
/// unreadable state that collects the later events, until another replica's state replaces it.
extension ShardMachine {
    package enum Replacement: Sendable {
        case done
        /// The copy includes events that this replica has not applied yet.
        case tooEarly
        /// The copy is older than the placeholder, or cannot be read.
        case unusable
    }

    /// Whether the entity is in memory with a placeholder that could not be rebuilt.
    package mutating func hasPlaceholder(of entity: [UInt8]) -> Bool {
        guard let position = entities.position(of: entity),
            case .unreadable(let stored, _) = entities.slots[position].base
        else { return false }
        return stored.isPlaceholder
    }

    /// Replaces a placeholder by a committed state from another replica that runs the same code, and applies the events
    /// that follow that state. The next checkpoint stores the result.
    package mutating func replacePlaceholder(of entity: [UInt8], by copy: StoredState) -> Replacement {
        guard hasPlaceholder(of: entity), let position = entities.position(of: entity) else { return .unusable }
        let old = entities.slots[position]
        guard copy.revision <= old.revision else { return .tooEarly }
        guard copy.revision >= old.base.revision, let value = try? runtime.decodeState(copy.state) else {
            return .unusable
        }
        var new = EntitySlot(id: entity, base: .value(value, revision: copy.revision))
        var revision = old.base.revision
        for run in old.unapplied {
            _ = EventArray.forEachElement(of: run.events) { range in
                revision += 1
                guard revision > copy.revision else { return }
                try? new.append(EventRun(EventArray.array(of: Array(run.events[range])), of: run.version), count: 1)
            }
        }
        guard new.revision == old.revision else { return .unusable }
        entities.slots[position].takeState(of: new)
        keepMigrated(position)
        return .done
    }
}
