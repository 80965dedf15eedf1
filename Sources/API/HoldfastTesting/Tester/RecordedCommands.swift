internal import HoldfastEntities
internal import HoldfastJSON

/// The examples of commands in a schema file. Any command may be sent as a message or timer, and so outlive its code.
struct RecordedCommands {
    /// By the command's name.
    private var examples: [String: RecordedExamples] = [:]

    init() {}

    init(_ json: JSONValue, path: String) throws(EntityFlaw) {
        let flaw = EntityFlaw(
            .commandSchema, "“commands” in \(path) must have a list of examples for each command's name")
        guard let members = json.object?.members else { throw flaw }
        for member in members {
            guard let recorded = RecordedExamples(member.value) else { throw flaw }
            examples[member.key] = recorded
        }
    }

    var json: JSONValue { .object(JSONObject(examples.sorted { $0.key < $1.key }.map { ($0.key, $0.value.json) })) }

    /// Adds examples of every field and case of the current commands.
    /// - Returns: the names of the commands that are new, or have new examples.
    @discardableResult
    mutating func add<E: Entity>(_: E.Type) -> [String] {
        var changed: [String] = []
        for (name, reader) in Self.readers(of: E.self) {
            let isNew = examples[name] == nil
            if examples[name, default: RecordedExamples()].add(reader) || isNew { changed.append(name) }
        }
        return changed
    }

    /// The current code must read every example as it was meant.
    func check<E: Entity>(_: E.Type, path: String) throws(EntityFlaw) {
        let remedy = "once no node sends it and none is pending, or if only clients send it, delete"
        let readers = Self.readers(of: E.self)
        for (name, recorded) in examples.sorted(by: { $0.key < $1.key }) {
            guard let reader = readers.first(where: { $0.name == name })?.reader else {
                throw EntityFlaw(
                    .commandSchema,
                    "the kind “\(E.kind)” no longer has the command “\(name)”, so a message or timer with it would be "
                        + "stuck. Keep its name in `commands`; \(remedy) it from “commands” in \(path)")
            }
            let reset = "\(remedy) “\(name)” from “commands” in \(path), and record it again"
            if let (payload, problem) = recorded.unreadable(by: reader) {
                throw EntityFlaw(
                    .commandSchema,
                    "earlier code can send the command “\(name)” as \(payload), and the kind “\(E.kind)” cannot read "
                        + "that: \(problem). Such a message or timer would be stuck. Keep the old fields readable, and "
                        + "make new ones optional; \(reset)")
            }
            if let confusion = recorded.confusion(by: reader) {
                throw EntityFlaw(
                    .commandSchema,
                    "earlier code can send the command “\(name)” of “\(E.kind)” with \(confusion). Give the cases "
                        + "their earlier raw values explicitly; \(reset)")
            }
        }
    }

    /// Asks for the first real example that is needed; nil if none is.
    func gap<E: Entity>(_: E.Type, path: String) -> String? {
        Self.readers(of: E.self).compactMap { name, reader in
            examples[name]?.gap(
                for: reader, subject: "the command “\(name)” of “\(E.kind)”",
                place: "“\(name)” under “commands” in \(path)")
        }.first
    }

    private static func readers<E: Entity>(of _: E.Type) -> [(name: String, reader: RecordedExamples.Reader)] {
        func reader<C: Command>(of type: C.Type, named name: String) -> RecordedExamples.Reader {
            RecordedExamples.Reader(type) { E.problem(reading: $0.serialized(), named: name, isOwn: true) }
        }
        var readers: [(name: String, reader: RecordedExamples.Reader)] = []
        for (name, type) in E.commands.listed { readers.append((name, reader(of: type, named: name))) }
        return readers
    }
}
