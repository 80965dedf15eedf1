package import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastProtocol
internal import HoldfastSchemas
package import Logging
internal import Synchronization

/// A filter by the names that events have in the reader's program. They may be stored under older names, and the nodes
/// may run an older program. So the request has all possible names, and the response is filtered again.
///
/// A reader cannot know what a newer version means by an event. It therefore never passes over such an event, which
/// the nodes send whatever its name is, but stops there. A service stops at such an event even if it wants it.
package struct WantedEvents<E: Entity>: Sendable {
    let given: [String]
    let readsAll: Bool
    /// The names for the request; all if empty.
    private(set) var stored: [String] = []
    /// Whether the reader wants every event of its own version that the nodes send.
    private(set) var isFilteredByNodes = true
    /// The given names and those that the program's upcasts have renamed them to; nil for all events.
    private var names: Set<String>?
    /// The given names that no event has any more, because an upcast has renamed it.
    private var renamed: [String] = []
    /// A given name that no event has any more, because an upcast has split it. Its parts can have any names.
    private var split: String?
    private let logger: Logger?
    private let warnings = FirstTime()

    /// - Parameters:
    ///   - readsAll: whether to request all events, and to stop at the first one of a newer version.
    ///   - logger: gets the warnings about events that the reader may miss.
    package init(_ given: [String], readsAll: Bool = false, logger: Logger? = nil) {
        self.given = given
        self.readsAll = readsAll
        self.logger = logger
        // The name of erasures alone selects all events.
        guard given.contains(where: { $0 != FeedEvent.erased }) else { return }
        var names = Set(given)
        let current = Self.currentNames
        if let upcaster = EventUpcaster(E.upcasts, version: E.versionNumber, eventNames: { current }) {
            for name in given where !current.contains(name) {
                let successors = upcaster.successors(of: [name], knownTo: nil) ?? []
                names.formUnion(successors)
                if successors.count > 1 { renamed.append(name) }
                if !current.isEmpty, upcaster.successors(of: [name], knownTo: 0) == nil { split = name }
            }
        }
        self.names = names
        let all = E.upcasts.stored(as: names)
        isFilteredByNodes = !readsAll && all == names
        if !readsAll { stored = all.sorted() + [EventSelection.type(forReaderOf: E.versionNumber)] }
    }

    private func warn(_ message: Logger.Message, _ metadata: Logger.Metadata) {
        (logger ?? Logger(label: "holdfast.feed")).warning(message, metadata: metadata)
    }

    var isFiltered: Bool { names != nil }

    /// Empty if they are unknown.
    private static var currentNames: [String] {
        (E.self as? any SteadyEntity.Type)?.eventNames ?? Schema.keys(of: E.Event.self)
    }

    /// - Throws: `.malformed` for a name that no event has, if it is close to one or its event has been split. If it
    ///   may be that of a removed event, a plain reader only gets a warning.
    func checkNames() throws(Failure) {
        if given.contains(FeedEvent.erased), warnings.isFirst(FeedEvent.erased) {
            let advice = "Read them over HTTP or with `holdfast events follow`, or use a read model"
            warn(
                "a Swift reader cannot receive the notifications “\(FeedEvent.erased)”, although `types` names them",
                ["kind": "\(E.kind)", "advice": "\(advice)"])
        }
        guard let names else { return }
        if let split {
            throw Failure(
                .malformed,
                "no event is named “\(split)” any more, because an upcast has split it: replace it in `types` by the "
                    + "names of its parts")
        }
        let current = Self.currentNames
        do throws(Failure) {
            try EventSelection.check(types: given + current.filter(names.contains), against: current + renamed)
        } catch {
            // The name may be that of an event which has been removed, with or without a new version.
            if readsAll || (E.versionNumber <= 1 && names.isDisjoint(with: current + [FeedEvent.erased])) {
                throw error
            }
            guard warnings.isFirst(error.message) else { return }
            warn(
                "a name in `types` selects no event, and may be misspelt",
                ["kind": "\(E.kind)", "reason": "\(error.message)"])
        }
    }

    /// A newer version may have added fields that change what a known event means, so a service leaves the event to
    /// newer code. Other readers have no such successor, and get the fields that they know.
    /// - Throws: `.unreadableReply` if the reader must leave the event to newer code.
    func checkVersion(of event: FeedEvent) throws(Failure) {
        guard event.version > E.versionNumber, !event.entity.isEmpty else { return }
        guard !readsAll else {
            throw Failure(
                .unreadableReply,
                "the next event of \(E.kind) is of version \(event.version), and this program has version "
                    + "\(E.versionNumber). Update this program, unless a newer one reads the consumer too")
        }
        guard warnings.isFirst() else { return }
        warn(
            "the nodes run a newer version of the kind, and this reader can miss any field that it has added",
            ["kind": "\(E.kind)", "version": "\(event.version)"])
    }

    /// Newer code may have added a field without raising the version. A service cannot stop there, because the parts
    /// of a split event can have unread fields too.
    func checkFields(of event: FeedEvent, by coder: JSONCoder<E.Event>) {
        guard readsAll, event.version == E.versionNumber, !(E.self is any SteadyEntity.Type),
            let field = (try? coder.unreadFields(in: event.event))?.first(where: warnings.isFirst)
        else { return }
        warn(
            "an event has an unread field. That is normal after a split; if newer code has added it, raise the version",
            ["kind": "\(E.kind)", "field": "\(field)"])
    }

    /// - Parameters:
    ///   - event: after the program's upcasts.
    ///   - version: the version in which the nodes sent it.
    /// - Throws: for an unwanted event that the reader must not pass over.
    func selects(_ event: [UInt8], of version: UInt32) throws(JSONError) -> Bool {
        guard let names else { return true }
        let name = JSONText(checked: event).onlyMember?.key ?? ""
        if names.contains(name) { return true }
        guard version > E.versionNumber else { return false }
        throw JSONError(
            .invalidValue,
            "it is named “\(name)” in version \(version), which may have renamed, split or added to the requested "
                + "types. Update this program")
    }
}

/// Limits a warning to its first occasion, for each subject.
final class FirstTime: Sendable {
    private let subjects = Mutex<Set<String>>([])

    func isFirst(_ subject: String = "") -> Bool { subjects.withLock { $0.insert(subject).inserted } }
}
