internal import HoldfastJSON
internal import HoldfastSchemas

/// What a schema file keeps of one command, reply or refusal.
///
/// It belongs to no version, because these types can change without one. Recording only adds examples, and does nothing
/// while the current code misreads what is there, so that it cannot hide a change.
struct RecordedExamples {
    /// The type in the current code.
    struct Reader {
        fileprivate let schema: JSONValue
        /// False for types such as `Never`, which need no example.
        let hasData: Bool
        fileprivate let problem: (JSONValue) -> String?

        /// - Parameter problem: says why the code cannot read a value; nil if it can.
        init<Value: Decodable>(_ type: Value.Type, problem: @escaping (JSONValue) -> String?) {
            schema = Schema.forExamples(type)
            hasData = MemoryLayout<Value>.size > 0
            self.problem = problem
        }
    }

    private var examples: [JSONValue] = []
    /// As `EnumUse.caseNumbers`. An example alone does not say which case its number meant.
    private var cases = JSONObject()

    init() {}

    /// A list of examples, or for a type with integer enums an object that has the list and their cases.
    init?(_ json: JSONValue) {
        guard let examples = json.array ?? json["examples"]?.array else { return nil }
        self.examples = examples
        cases = json["cases"]?.object ?? JSONObject()
    }

    var json: JSONValue { cases.isEmpty ? .array(examples) : ["examples": .array(examples), "cases": .object(cases)] }

    var isEmpty: Bool { examples.isEmpty }

    /// Adds examples of every field and case.
    /// - Returns: whether anything was new.
    mutating func add(_ reader: Reader) -> Bool {
        guard unreadable(by: reader) == nil, confusion(by: reader) == nil else { return false }
        let known = Set(examples.map(Self.canonical))
        // The two extra integers reveal a change to an unsigned or a 32-bit type.
        let new = SchemaSamples.all(of: reader.schema, integers: [-1, 4_294_967_296]).filter {
            SchemaSamples.isWellTyped($0) && !known.contains(Self.canonical($0)) && reader.problem($0) == nil
        }
        let numbers = EnumUse.caseNumbers(in: reader.schema)
        let hasChanged = !new.isEmpty || numbers != cases
        examples += new
        cases = numbers
        return hasChanged
    }

    /// The first example that the current code cannot read; nil if there is none.
    func unreadable(by reader: Reader) -> (example: JSONValue, problem: String)? {
        for example in examples {
            if let problem = reader.problem(example) { return (example, problem) }
        }
        return nil
    }

    /// Describes a number that the current code reads as another case; nil if there is none.
    func confusion(by reader: Reader) -> String? {
        EnumUse.confusion(ofNumbers: cases, with: EnumUse.caseNumbers(in: reader.schema))
    }

    /// Asks for a real example, if a change of the type or of one of its fields would go unnoticed; otherwise nil.
    /// - Parameters:
    ///   - subject: what the examples are of.
    ///   - place: where they are in the file.
    func gap(for reader: Reader, subject: String, place: String) -> String? {
        guard reader.hasData else { return nil }
        if examples.isEmpty {
            return "no example of \(subject) can be made up, so its changes would go unnoticed. Add real examples, "
                + "which together have every field and case, to the list \(place)"
        }
        return Self.missingField(of: reader.schema, in: examples).map { field in
            "no example of \(subject) with the field “\(field)” can be made up, so its changes would go unnoticed. "
                + "Add a real example with that field to the list \(place). If an optional field is never set, "
                + "give it the value null there"
        }
    }

    /// The path of the first field that none of the values has; nil if there is none.
    private static func missingField(of schema: JSONValue, in values: [JSONValue]) -> String? {
        if let choices = (schema["anyOf"] ?? schema["oneOf"])?.array {
            return choices.compactMap { missingField(of: $0, in: values) }.first
        }
        if let element = SchemaSamples.element(of: schema) {
            return missingField(of: element, in: values.flatMap(SchemaSamples.parts)).map { "*.\($0)" }
        }
        let objects = values.compactMap(\.object)
        guard !objects.isEmpty, let fields = schema["properties"]?.object else { return nil }
        let isCase = schema["additionalProperties"] == false
        for field in fields.members {
            let present = objects.compactMap { $0[field.key] }
            if let inner = missingField(of: field.value, in: present) { return "\(field.key).\(inner)" }
            guard present.isEmpty else { continue }
            // The code may reject a case of an enum altogether, and then no real example exists.
            if isCase, SchemaSamples.isWellTyped(SchemaSamples.all(of: field.value)[0]) { continue }
            return field.key
        }
        return nil
    }

    /// The order of a type's fields must not matter.
    private static func canonical(_ value: JSONValue) -> [UInt8]? { try? JSON.canonical(value.serialized()) }
}
