internal import HoldfastEntities
internal import HoldfastJSON

/// The examples of replies and refusals in a schema file. They are stored for follow-ups and for retries under a key,
/// and so outlive their code.
struct RecordedResponses {
    private enum Part: String, CaseIterable { case reply, refusal }

    /// By the command's name.
    private var examples: [String: [Part: RecordedExamples]] = [:]

    init() {}

    init(_ json: JSONValue, path: String) throws(EntityFlaw) {
        let flaw = EntityFlaw(.commandSchema, "“responses” in \(path) is not as `checkSchema` writes it")
        guard let commands = json.object?.members else { throw flaw }
        for command in commands {
            guard let members = command.value.object?.members else { throw flaw }
            for member in members {
                guard let part = Part(rawValue: member.key), let recorded = RecordedExamples(member.value) else {
                    throw flaw
                }
                examples[command.key, default: [:]][part] = recorded
            }
        }
    }

    var json: JSONValue {
        let commands = examples.sorted { $0.key < $1.key }.map { name, parts -> (String, JSONValue) in
            let members = Part.allCases.compactMap { part in parts[part].map { (part.rawValue, $0.json) } }
            return (name, .object(JSONObject(members)))
        }
        return .object(JSONObject(commands))
    }

    /// Adds examples of every field and case, and forgets the commands that are gone.
    /// - Returns: the names of the commands that have new examples.
    @discardableResult
    mutating func add<E: Entity>(_: E.Type) -> [String] {
        examples = examples.filter { name, _ in E.commands.listed.contains { $0.name == name } }
        var changed: [String] = []
        for (name, part, reader) in Self.readers(of: E.self) {
            var recorded = examples[name]?[part] ?? RecordedExamples()
            if recorded.add(reader) { changed.append(name) }
            // An empty list shows the author where a real example belongs.
            if reader.hasData || !recorded.isEmpty { examples[name, default: [:]][part] = recorded }
        }
        return changed
    }

    /// The current code must read every example as it was meant.
    func check<E: Entity>(_: E.Type, path: String) throws(EntityFlaw) {
        for (name, part, reader) in Self.readers(of: E.self) {
            guard let recorded = examples[name]?[part] else { continue }
            let start = "earlier code can respond to the command “\(name)” of “\(E.kind)” with"
            let reset =
                "once nothing reads such a \(part), delete “\(name)” from “responses” in \(path), and record it again"
            if let (example, problem) = recorded.unreadable(by: reader) {
                throw EntityFlaw(
                    .commandSchema,
                    "\(start) the \(part) \(example), and this code cannot read that: \(problem). A follow-up, or a "
                        + "retry under an idempotency key, would be stuck or lose a field. Keep the old fields "
                        + "readable, and make new ones optional; \(reset)")
            }
            if let confusion = recorded.confusion(by: reader) {
                throw EntityFlaw(
                    .commandSchema,
                    "\(start) a \(part) that has \(confusion). Give the cases their earlier raw values explicitly; "
                        + reset)
            }
        }
    }

    /// Asks for the first real example that is needed; nil if none is.
    func gap<E: Entity>(_: E.Type, path: String) -> String? {
        Self.readers(of: E.self).compactMap { name, part, reader in
            examples[name]?[part]?.gap(
                for: reader, subject: "the \(part) of the command “\(name)” of “\(E.kind)”",
                place: "“\(part)” of “\(name)” under “responses” in \(path)")
        }.first
    }

    private static func readers<E: Entity>(of _: E.Type) -> [(String, Part, RecordedExamples.Reader)] {
        var readers: [(String, Part, RecordedExamples.Reader)] = []
        func add<C: Command>(_: C.Type, named name: String) {
            readers += [(name, .reply, reader(of: C.Reply.self)), (name, .refusal, reader(of: C.Refusal.self))]
        }
        for (name, type) in E.commands.listed { add(type, named: name) }
        return readers
    }

    /// An unread field is a problem too, as a renamed optional field would be nil without an error.
    private static func reader<Value: Codable & Sendable>(of type: Value.Type) -> RecordedExamples.Reader {
        RecordedExamples.Reader(type) { example in
            do throws(JSONError) {
                _ = try JSONCoder<Value>().decode(example.serialized(), isWhole: true)
                return nil
            } catch {
                return "\(error)"
            }
        }
    }
}
