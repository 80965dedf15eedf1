internal import HoldfastEntities
internal import HoldfastJSON

/// The examples of replies and refusals in a schema file. They are stored for follow-ups and for retries under a key,
/// and so outlive their code. As with `RecordedCommands`, recording only adds examples to a command that exists.
struct RecordedResponses {
    private enum Part: String, CaseIterable { case reply, refusal }

    /// By the command's name.
    private var examples: [String: [Part: [JSONValue]]] = [:]

    init() {}

    init(_ json: JSONValue, path: String) throws(EntityFlaw) {
        let flaw = EntityFlaw(.schema, "“responses” in \(path) is not as `checkSchema` writes it")
        guard let commands = json.object?.members else { throw flaw }
        for command in commands {
            guard let members = command.value.object?.members else { throw flaw }
            for member in members {
                guard let part = Part(rawValue: member.key), let list = member.value.array else { throw flaw }
                examples[command.key, default: [:]][part] = list
            }
        }
    }

    var json: JSONValue {
        let commands = examples.sorted { $0.key < $1.key }.map { name, parts -> (String, JSONValue) in
            let members = Part.allCases.compactMap { part in parts[part].map { (part.rawValue, JSONValue.array($0)) } }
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
        for (name, command) in E.commands.listed {
            for part in Part.allCases {
                let type = Self.type(of: part, in: command)
                let known = Set((examples[name]?[part] ?? []).map(RecordedCommands.canonical))
                let new = RecordedCommands.samples(of: type).filter {
                    !known.contains(RecordedCommands.canonical($0)) && Self.problem(reading: $0, as: type) == nil
                }
                guard !new.isEmpty else { continue }
                changed.append(name)
                examples[name, default: [:]][part, default: []] += new
            }
        }
        return changed
    }

    /// The current code must read every example.
    func check<E: Entity>(_: E.Type, path: String) throws(EntityFlaw) {
        for (name, command) in E.commands.listed {
            for part in Part.allCases {
                for example in examples[name]?[part] ?? [] {
                    guard let problem = Self.problem(reading: example, as: Self.type(of: part, in: command)) else {
                        continue
                    }
                    throw EntityFlaw(
                        .schema,
                        "earlier code can respond to the command “\(name)” of “\(E.kind)” with the \(part) "
                            + "\(example), and this code cannot read that: \(problem). A follow-up, or a retry under an "
                            + "idempotency key, would be stuck or lose a field. Keep the old fields readable, and make "
                            + "new ones optional; once nothing reads such a \(part), delete “\(name)” from “responses” in "
                            + "\(path), and record it again")
                }
            }
        }
    }

    private static func type<C: Command>(of part: Part, in _: C.Type) -> any (Codable & Sendable).Type {
        part == .reply ? C.Reply.self : C.Refusal.self
    }

    /// An unread field counts too, as a renamed optional field would be nil without an error.
    private static func problem<Value: Codable & Sendable>(reading example: JSONValue, as _: Value.Type) -> String? {
        do throws(JSONError) {
            _ = try JSONCoder<Value>().decode(example.serialized(), isWhole: true)
            return nil
        } catch {
            return "\(error)"
        }
    }
}
