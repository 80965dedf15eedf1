internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastSchemas

/// The examples of commands in a schema file. Any command may be sent as a message or timer, and so outlive its code.
///
/// They belong to no version, because a command can change without one. Recording only adds examples, so that it cannot
/// hide a change.
struct RecordedCommands {
    private var examples: [String: [JSONValue]] = [:]

    init() {}

    init(_ json: JSONValue, path: String) throws(EntityFlaw) {
        guard let members = json.object?.members, members.allSatisfy({ $0.value.array != nil }) else {
            throw EntityFlaw(.schema, "“commands” in \(path) must have a list of examples for each command's name")
        }
        for member in members { examples[member.key] = member.value.array }
    }

    var json: JSONValue {
        .object(JSONObject(examples.sorted { $0.key < $1.key }.map { ($0.key, JSONValue.array($0.value)) }))
    }

    /// Adds examples of every field and case of the current commands.
    /// - Returns: the names of the commands that are new, or have new examples.
    @discardableResult
    mutating func add<E: Entity>(_: E.Type) -> [String] {
        var changed: [String] = []
        for (name, type) in E.commands.listed {
            let known = Set((examples[name] ?? []).map(Self.canonical))
            let new = Self.samples(of: type).filter {
                !known.contains(Self.canonical($0))
                    && E.problem(reading: $0.serialized(), named: name, isOwn: true) == nil
            }
            if examples[name] == nil || !new.isEmpty { changed.append(name) }
            examples[name, default: []] += new
        }
        return changed
    }

    /// The current code must read every example.
    func check<E: Entity>(_: E.Type, path: String) throws(EntityFlaw) {
        let remedy = "once no node sends it and none is pending, or if only clients send it, delete"
        for (name, payloads) in examples.sorted(by: { $0.key < $1.key }) {
            guard E.commands.listed.contains(where: { $0.name == name }) else {
                throw EntityFlaw(
                    .schema,
                    "the kind “\(E.kind)” no longer has the command “\(name)”, so a message or timer with it would be "
                        + "stuck. Keep its name in `commands`; \(remedy) it from “commands” in \(path)")
            }
            for payload in payloads {
                guard let problem = E.problem(reading: payload.serialized(), named: name, isOwn: true) else { continue }
                throw EntityFlaw(
                    .schema,
                    "earlier code can send the command “\(name)” as \(payload), and the kind “\(E.kind)” cannot read "
                        + "that: \(problem). Such a message or timer would be stuck. Keep the old fields readable, and "
                        + "make new ones optional; \(remedy) “\(name)” from “commands” in \(path), and record it again")
            }
        }
    }

    /// The two extra integers reveal a change to an unsigned or a 32-bit type.
    static func samples(of type: (some Decodable).Type) -> [JSONValue] {
        let all = SchemaSamples.all(of: Schema.detailed(type), integers: [-1, 4_294_967_296])
        return all.filter(SchemaSamples.isWellTyped)
    }

    /// The order of a type's fields must not matter.
    static func canonical(_ payload: JSONValue) -> [UInt8]? { try? JSON.canonical(payload.serialized()) }
}
