internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastSchemas
internal import Synchronization

/// The code by which a Swift caller selects states for an erasure. It judges only states that the same version has made.
///
/// Reads decode the states of other versions leniently, so that a rollout is no outage. An erasure must not: a field
/// that the other version lacks would be nil, and could select every entity.
struct ErasureJudge: Sendable {
    private let kind: String
    private let version: UInt32
    /// Gets an entity with its state, and the schema of the code that serves it. Nil if a condition selects alone.
    let isSelected: (@Sendable (ListedEntity, KindForm?) throws(Failure) -> Bool)?

    init<E: Entity>(_: E.Type, filter: (@Sendable (E) -> Bool)?) {
        kind = E.kind
        version = E.versionNumber
        guard let filter else {
            isSelected = nil
            return
        }
        let own = OwnForm<E>()
        isSelected = { (entity, form) throws(Failure) in filter(try Self.state(of: entity, servedWith: form, own)) }
    }

    /// - Parameter found: the version that has made a page of states; nil if its leader does not say.
    func require(version found: UInt32?) throws(Failure) {
        guard found != version else { return }
        let other = found.map { "version \($0)" } ?? "an unknown version"
        throw Self.mismatch("a shard of “\(kind)” serves \(other), and this program has version \(version)")
    }

    /// Checks the version that serves each of these shards now, and returns their schemas.
    @discardableResult
    func requireServing(_ shards: some Sequence<Int>, _ questions: KindQuestions) async throws(Failure) -> [Int:
        KindForm]
    {
        let shards = Set(shards).sorted()
        let codes = await questions.concurrently(shards) { (shard) async throws(Failure) -> ShardCode in
            try await questions.response(shard, .status).decoded()
        }
        var forms: [Int: KindForm] = [:]
        for (shard, result) in zip(shards, codes) {
            let code = try result.get()
            // A leader that runs a newer version than the shard has used so far is about to activate it.
            try require(version: max(code.version, code.running))
            forms[shard] = code.form
        }
        return forms
    }

    private static func state<E: Entity>(of entity: ListedEntity, servedWith form: KindForm?, _ own: OwnForm<E>)
        throws(Failure) -> E
    {
        // A leader sends every state, or fails.
        guard let json = entity.state?.bytes else { throw .unexpectedAnswer }
        let coder = JSONCoder<E>()
        let state: E
        let missing: [String]
        do throws(JSONError) {
            state = try coder.decode(json)
            missing = try coder.missingFields(in: json)
        } catch {
            throw Failure(.unreadableReply, "the state of “\(entity.id)” is not a \(E.self): \(error)")
        }
        // Code with another schema is another version, even if its author has not raised the number. A schema lacks
        // the fields of a decoder's unexplored branches, so only a field that this program's schema has is evidence.
        if let field = missing.first(where: { own.adds("state.\($0)", to: form) }) {
            throw mismatch("the code that serves “\(entity.id)” has no field “\(field)”")
        }
        return state
    }

    private static func mismatch(_ finding: String) -> Failure {
        Failure(
            .versionsDiffer,
            "\(finding), so this program does not select its states for an erasure. The rollout must finish first, "
                + "on the nodes and here")
    }
}

/// The schema of the caller's code. Deriving it runs decoders on made-up values, so that is put off until it is needed.
private final class OwnForm<E: Entity>: Sendable {
    private let form = Mutex<KindForm?>(nil)

    /// Whether only this program has the field. A form with the same ID is the same code; see `ExtendedEntity`.
    func adds(_ path: String, to other: KindForm?) -> Bool {
        guard let other, other.lacks(path) else { return false }
        return form.withLock { form in
            form = form ?? KindForm(E.self)
            return form?.lacks(path) == false && form?.id != other.id
        }
    }
}
