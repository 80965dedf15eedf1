import HoldfastEntities
import HoldfastJSON
import HoldfastPrimitives
import HoldfastProtocol
import Synchronization

// During a rollout, a shard can serve another version of a kind's code than this program has. Its states and events
// often still decode, but an optional field that was renamed would be nil. A field that keeps its name is assumed to keep
// its meaning, because rejecting all data of other versions would make every rollout an outage.

/// The schemas of the code that serves a kind, each fetched when it is first needed.
final class ServingForms: Sendable {
    private let kind: String
    private let ask: @Sendable (Request) async -> Response
    private let known = Mutex<[UInt32: KindForm?]>([:])

    init(of kind: String, ask: @escaping @Sendable (Request) async -> Response) {
        self.kind = kind
        self.ask = ask
    }

    /// The schema in the shard of an entity that has sent data of `version`. It can be that of a later version.
    func form(of version: UInt32, serving entity: [UInt8]) async throws(Failure) -> KindForm? {
        if let form = known.withLock({ $0[version] }) { return form }
        let questions = try await KindQuestions(kind, ask: ask)
        let status: ShardCode = try await questions.response(questions.sharding.shard(of: entity), .status).decoded()
        known.withLock { $0[version] = .some(status.form) }
        return status.form
    }

    /// What `form(of:serving:)` has returned for this version.
    func fetchedForm(of version: UInt32) -> KindForm? { known.withLock { $0[version] ?? nil } }
}

extension JSONCoder {
    /// Decodes an event, unless a newer version may have renamed one of its fields.
    /// - Parameter form: the newer version's schema, or nil if the event is not newer than this program.
    func decode(event: [UInt8], of form: KindForm?) throws(JSONError) -> Value {
        if let form, let mismatch = try fieldMismatch(in: event),
            let missing = mismatch.missing.first(where: { form.lacks("event.\($0)") })
        {
            throw JSONError(.invalidValue, mismatch.advice(for: missing, in: form.version))
        }
        return try decode(event)
    }
}

extension FieldMismatch {
    fileprivate func advice(for missing: String, in version: UInt32) -> String {
        "version \(version) has no field “\(missing)”, and its field “\(unread)” is unknown here, so the field may have "
            + "been renamed. Run the same version of the entity in this program and on the nodes"
    }
}

extension EntityReference {
    var servingForms: ServingForms {
        ServingForms(of: E.kind) { [channel, timeout] in await channel.perform($0, timeout: timeout) }
    }

    /// Decodes the response to a request for the whole state.
    func state(from answer: Answered) async throws(Failure) -> E {
        try await state(
            from: answer.value, at: answer.revision, of: answer.stateVersion.number, forms: servingForms)
    }

    /// Decodes a state. That of an older version is converted by `upgrade`, or rebuilt if a field may have been renamed.
    /// - Parameter version: the version of the code that made the state; nil if the leader does not know it.
    func state(
        from json: [UInt8], at revision: UInt64, of version: UInt32?, forms: @autoclosure () -> ServingForms
    ) async throws(Failure) -> E {
        func decoded() throws(Failure) -> E { try readingState { try JSON.decode(E.self, from: json) } }
        guard let version, version != E.versionNumber else { return try decoded() }
        if version < E.versionNumber, let state = try readingState({ try upgraded(json, from: version) }) {
            return state
        }
        guard let mismatch = try readingState({ try JSONCoder<E>().fieldMismatch(in: json) }) else {
            return try decoded()
        }
        // If the shard has switched versions since the read, its schema says nothing about this state.
        let form = try await forms().form(of: version, serving: bytes).flatMap { $0.version == version ? $0 : nil }
        guard let missing = mismatch.missing.first(where: { form?.lacks("state.\($0)") ?? true }) else {
            return try decoded()
        }
        let failure = unreadableState(mismatch.advice(for: missing, in: version))
        guard version < E.versionNumber else { throw failure }
        do throws(Failure) { return try await rebuild(through: revision, newest: revision) } catch {
            throw [.historyTrimmed, .erased].contains(error.code) ? failure : error
        }
    }

    private func upgraded(_ json: [UInt8], from version: UInt32) throws -> E? {
        guard let old = try JSONValue.parse(json).object, let new = try E.upgrade(old, from: version) else {
            return nil
        }
        return try JSON.decode(E.self, from: JSON.encode(JSONValue.object(new)))
    }

    private func readingState<Value>(_ read: () throws -> Value) throws(Failure) -> Value {
        do { return try read() } catch { throw unreadableState("\(error)") }
    }

    private func unreadableState(_ reason: String) -> Failure {
        Failure(
            .unreadableReply, "the state of “\(String(decoding: bytes, as: UTF8.self))” is not a \(E.self): \(reason)")
    }
}
