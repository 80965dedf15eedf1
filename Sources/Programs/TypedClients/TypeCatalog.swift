internal import HoldfastJSON

/// A type that every target language can express.
indirect enum ValueType: Hashable {
    case any, text, integer, number, boolean, null
    /// An object without members.
    case empty
    /// One of these values.
    case literals([JSONValue])
    case list(ValueType)
    case map(ValueType)
    case choice([ValueType])
    /// The name of a declaration.
    case named(String)
}

/// A type with a name.
struct Declaration {
    struct Member: Hashable {
        var name: String
        var type: ValueType
        var isRequired = true
    }

    enum Content: Hashable {
        case object([Member])
        /// An object with one of these members, which is how Swift encodes an enum.
        case cases([Member])
        /// Events of a feed by name, with their data; empty if unknown.
        case events([Member])
    }

    var name: String
    var content: Content
}

/// Names the objects in schemas. Each is declared after its parts.
struct TypeCatalog {
    private(set) var declarations: [Declaration] = []
    private var names: UniqueNames
    /// The prefix of the current kind's types.
    private var kind = ""
    /// Names reserved for messages; parts of messages get others.
    private var kept: Set<String> = []

    init(reserved: Set<String>) { names = UniqueNames(reserved: reserved) }

    /// Begins the types of a kind.
    /// - Returns: the name of its class.
    mutating func begin(_ kind: String, keeping messages: [String]) -> String {
        self.kind = Words.type(kind)
        kept = Set(messages.map { self.kind + Words.type($0) })
        return names.claim(self.kind)
    }

    /// The type of a message, with the first of the names that is free or has the same type.
    mutating func type(of schema: JSONValue, named words: String...) -> ValueType {
        type(of: schema, among: words.map { kind + Words.type($0) })
    }

    mutating func declare(_ content: Declaration.Content, named word: String) -> ValueType {
        declare(content, among: [kind + Words.type(word)])
    }

    mutating func members(
        _ properties: [(String, JSONValue)], required: [JSONValue], of parent: String
    ) -> [Declaration.Member] {
        properties.map { name, schema in
            let names = [kind, parent].map { $0 + Words.type(name) }.filter { !kept.contains($0) }
            return Declaration.Member(
                name: name, type: type(of: schema, among: names.isEmpty ? [parent + Words.type(name)] : names),
                isRequired: required.contains(.string(name)))
        }
    }

    private mutating func type(of schema: JSONValue, among names: [String]) -> ValueType {
        if let values = schema["enum"]?.array { return .literals(values) }
        if let choices = schema["anyOf"]?.array { return .choice(choices.map { type(of: $0, among: names) }) }
        if let choices = schema["oneOf"]?.array {
            let cases = choices.compactMap { $0["properties"]?.object?.members.first }.map { ($0.key, $0.value) }
            return declare(
                .cases(members(cases, required: cases.map { .string($0.0) }, of: names.last ?? kind)), among: names)
        }
        switch schema["type"]?.string {
        case "string": return .text
        case "integer": return .integer
        case "number": return .number
        case "boolean": return .boolean
        case "null": return .null
        case "array": return .list(type(of: schema["items"] ?? [:], among: names.map(Self.singular)))
        case "object":
            if let values = schema["additionalProperties"], values != false {
                return .map(type(of: values, among: names.map(Self.singular)))
            }
            let properties = (schema["properties"]?.object?.members ?? []).map { ($0.key, $0.value) }
            guard !properties.isEmpty else { return .empty }
            return declare(
                .object(members(properties, required: schema["required"]?.array ?? [], of: names.last ?? kind)),
                among: names)
        default: return .any
        }
    }

    private mutating func declare(_ content: Declaration.Content, among wanted: [String]) -> ValueType {
        for name in wanted {
            if declarations.contains(where: { $0.name == name && $0.content == content }) { return .named(name) }
            if names.isFree(name) { return add(name, content) }
        }
        return add(wanted.last ?? kind, content)
    }

    private mutating func add(_ name: String, _ content: Declaration.Content) -> ValueType {
        let name = names.claim(name)
        declarations.append(Declaration(name: name, content: content))
        return .named(name)
    }

    /// An element of `items` is an `Item`. Words without a final s stay unchanged.
    private static func singular(_ name: String) -> String {
        name.hasSuffix("s") && !name.hasSuffix("ss") && !name.hasSuffix("es") ? String(name.dropLast()) : name
    }
}

/// Converts names to the conventions of other languages.
enum Words {
    /// `check-out` becomes `CheckOut`. Other characters than ASCII letters and digits separate words.
    static func type(_ name: String) -> String {
        parts(name).map { $0.prefix(1).uppercased() + $0.dropFirst() }.joined()
    }

    /// `check-out` becomes `checkOut`.
    static func camel(_ name: String) -> String {
        parts(name).prefix(1).joined() + parts(name).dropFirst().map { type(String($0)) }.joined()
    }

    /// `check-out` and `checkOut` become `check_out`.
    static func snake(_ name: String) -> String {
        var snake = ""
        for part in parts(name) {
            if !snake.isEmpty { snake += "_" }
            for (previous, character) in zip([Character("A")] + part, part) {
                if character.isUppercase, !previous.isUppercase { snake += "_" }
                snake += character.lowercased()
            }
        }
        return snake
    }

    /// A string literal. Those of JSON are valid in both languages.
    static func quoted(_ text: String) -> String { JSONValue.string(text).description }

    static func isIdentifier(_ name: String) -> Bool {
        name.first?.isNumber == false && name.allSatisfy { isPlain($0) || $0 == "_" }
    }

    private static func parts(_ name: String) -> [Substring] { name.split { !isPlain($0) } }
    private static func isPlain(_ character: Character) -> Bool {
        character.isASCII && (character.isLetter || character.isNumber)
    }
}

/// Keeps names in one scope unique.
struct UniqueNames {
    private var taken: Set<String>

    init(reserved: Set<String>) { taken = reserved }

    func isFree(_ name: String) -> Bool { !taken.contains(name) }

    /// The name, with `_` appended until it is unique.
    mutating func claim(_ name: String) -> String {
        var name = name
        while !taken.insert(name).inserted { name += "_" }
        return name
    }
}
