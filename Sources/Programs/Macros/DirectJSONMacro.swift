import SwiftSyntax
import SwiftSyntaxBuilder
import SwiftSyntaxMacros

/// `@DirectJSON`: JSON code for a type, with the same result as synthesized `Codable`.
enum DirectJSONMacro: ExtensionMacro {
    static func expansion(
        of node: AttributeSyntax, attachedTo declaration: some DeclGroupSyntax,
        providingExtensionsOf type: some TypeSyntaxProtocol, conformingTo protocols: [TypeSyntax],
        in context: some MacroExpansionContext
    ) throws -> [ExtensionDeclSyntax] {
        guard !protocols.isEmpty else { return [] }
        // Within a private type, the compiler refuses `recognize` unless its access is spelled out.
        let isPrivate = context.lexicalContext.contains { outer in
            guard !outer.is(ExtensionDeclSyntax.self), let type = outer.asProtocol((any DeclGroupSyntax).self) else {
                return false
            }
            return type.modifiers.contains { $0.name.text.hasSuffix("private") }
        }
        guard let body = try DirectCoding(declaration, access: isPrivate ? "fileprivate " : nil) else {
            throw CodeError(
                "@DirectJSON cannot know the JSON of a type with its own coding, raw values, property wrappers or constants that have a value: leave it out, and the type's Codable is used"
            )
        }
        return [try ExtensionDeclSyntax("extension \(type.trimmed): DirectJSON {\n\(raw: body.code)\n}")]
    }
}

/// `init(json:)` and `write(to:)` of a type, and a fast path for types with a single number.
struct DirectCoding {
    var code: String
    /// Whether every value of the type can be encoded.
    var isAlwaysStorable = false

    /// Nil if the JSON does not follow from the declaration alone.
    init?(_ declaration: some DeclGroupSyntax, access: String? = nil) throws {
        let own = declaration.declaredNames
        let codable: Set = ["CodingKeys", "init(from:)", "encode", "init(json:)", "write"]
        guard own.isDisjoint(with: codable) else { return nil }
        if let type = declaration.as(StructDeclSyntax.self) {
            guard let members = type.storedValues else { return nil }
            self.init(members: members, access: access ?? declaration.access)
        } else if let type = declaration.as(EnumDeclSyntax.self) {
            guard let cases = type.codedCases, !cases.isEmpty else { return nil }
            self.init(cases: cases, access: access ?? declaration.access)
        } else {
            throw CodeError("@DirectJSON is for structures and enumerations")
        }
    }

    /// Of a structure.
    init(members: [Coded], access: String) {
        var lines = ["\(access)init(json: JSONReader) throws {"]
        if members.isEmpty { lines.append("try json.requireObject()") }
        for member in members { lines.append("self.\(member.key.asName) = \(member.read(from: "json"))") }
        lines.append("}")
        lines.append("\(access)func write(to json: inout JSONWriter) {")
        lines.append(members.object { "self.\($0.key.asName)" })
        lines.append("}")
        if members.count == 1, members[0].isWholeNumber {
            let key = members[0].key
            let value = members[0].type == "Int" ? "Int(value)" : "value"
            lines += [
                "\(access)static func recognize(_ json: [UInt8]) -> Self? {",
                "let value = JSONReader.int64(in: json, after: \"{\\\"\(key)\\\":\", before: \"}\")",
                "return value.map(Self.init(wholeNumber:))",
                "}",
                "private init(wholeNumber value: Int64) { self.\(key.asName) = \(value) }",
            ]
        }
        code = lines.joined(separator: "\n")
        isAlwaysStorable = members.allSatisfy(\.isAlwaysStorable)
    }

    /// Of an enumeration.
    init(cases: [CodedCase], access: String) {
        var reading: [String] = []
        var writing: [String] = []
        var recognized: [String] = []
        for item in cases {
            let name = item.name.asName
            if item.values.isEmpty {
                reading += ["case \"\(item.name)\":", "try fields.requireObject()", "self = .\(name)"]
                writing.append("case .\(name): json.object(\"\(item.name)\") { _ in }")
                continue
            }
            let arguments = item.values.map { "\($0.label)\($0.coded.read(from: "fields"))" }
            reading.append("case \"\(item.name)\": self = .\(name)(\(arguments.joined(separator: ", ")))")
            let values = item.values.indices.map { "value\($0)" }
            let codes = item.values.map(\.coded)
            let keys = codes.map(\.key)
            let object = codes.object(
                { "value\(keys.firstIndex(of: $0.key) ?? 0)" }, opening: "json.object(\"\(item.name)\")")
            writing.append("case .\(name)(\(values.map { "let \($0)" }.joined(separator: ", "))):\n\(object)")
            if codes.count == 1, codes[0].isWholeNumber {
                let start = "{\\\"\(item.name)\\\":{\\\"\(codes[0].key)\\\":"
                let value = codes[0].type == "Int" ? "Int(value)" : "value"
                recognized.append(
                    """
                    if let value = JSONReader.int64(in: json, after: "\(start)", before: "}}") {
                    return .\(name)(\(item.values[0].label)\(value))
                    }
                    """)
            }
        }
        var lines = ["\(access)init(json: JSONReader) throws {", "let (name, fields) = try json.onlyMember()"]
        lines += ["switch name {"] + reading + ["default: throw json.unknownCase()", "}", "}"]
        lines.append("\(access)func write(to json: inout JSONWriter) {")
        lines += ["json.object { json in", "switch self {"] + writing + ["}", "}", "}"]
        if !recognized.isEmpty {
            lines.append("\(access)static func recognize(_ json: [UInt8]) -> Self? {")
            lines += recognized + ["return nil", "}"]
        }
        code = lines.joined(separator: "\n")
    }
}

/// One case of an enumeration.
struct CodedCase {
    var name: String
    /// Associated values; the label has its colon, and is empty if there is none.
    var values: [(label: String, coded: Coded)]
}

extension EnumDeclSyntax {
    /// Nil if the JSON is not an object with the case's name: for raw values, and for defaults, which `Codable` treats
    /// differently.
    var codedCases: [CodedCase]? {
        let raw = ["String", "Int", "Int8", "Int16", "Int32", "Int64", "UInt", "UInt8", "UInt16", "UInt32", "UInt64"]
        if let first = inheritanceClause?.inheritedTypes.first,
            (raw + ["Double", "Character"]).contains(first.type.text)
        {
            return nil
        }
        var cases: [CodedCase] = []
        for member in memberBlock.members {
            guard let line = member.decl.as(EnumCaseDeclSyntax.self) else {
                // Cases in `#if` would be missed.
                if member.decl.is(IfConfigDeclSyntax.self) { return nil }
                continue
            }
            for element in line.elements {
                var values: [(String, Coded)] = []
                for (position, parameter) in (element.parameterClause?.parameters ?? []).enumerated() {
                    guard parameter.defaultValue == nil else { return nil }
                    let label = parameter.firstName.flatMap { $0.name == "_" ? nil : $0.name }
                    values.append(
                        (label.map { "\($0): " } ?? "", Coded(key: label ?? "_\(position)", type: parameter.type)))
                }
                cases.append(CodedCase(name: element.name.name, values: values))
            }
        }
        return cases
    }
}

extension StructDeclSyntax {
    /// The stored properties; nil if the coding of one does not follow from its declaration.
    var storedValues: [Coded]? {
        var values: [Coded] = []
        for member in memberBlock.members {
            guard let variable = member.decl.as(VariableDeclSyntax.self) else {
                if member.decl.is(IfConfigDeclSyntax.self) { return nil }
                continue
            }
            if variable.modifiers.contains(where: { ["static", "class"].contains($0.name.text) }) { continue }
            for binding in variable.bindings {
                guard binding.isStored else { continue }
                let isConstant = variable.bindingSpecifier.text == "let" && binding.initializer != nil
                let isLazy = variable.modifiers.contains { $0.name.text == "lazy" }
                let isWrapped = variable.attributes.contains { element in
                    element.as(AttributeSyntax.self).map { $0.attributeName.text != "Query" } ?? true
                }
                guard !isConstant, !isLazy, !isWrapped, binding.pattern.is(IdentifierPatternSyntax.self) else {
                    return nil
                }
                let type = binding.typeAnnotation?.type ?? variable.sharedType(after: binding)
                let name = binding.pattern.cast(IdentifierPatternSyntax.self).identifier.name
                values.append(Coded(key: name, type: type, value: binding.initializer?.value))
            }
        }
        return values
    }
}

extension VariableDeclSyntax {
    /// `var a, b: Int` has one type for both.
    fileprivate func sharedType(after binding: PatternBindingSyntax) -> TypeSyntax? {
        guard binding.initializer == nil, let position = bindings.firstIndex(of: binding) else { return nil }
        return bindings[position...].first { $0.typeAnnotation != nil }?.typeAnnotation?.type
    }
}

extension PatternBindingSyntax {
    /// Whether it is stored, so that it has no getter.
    var isStored: Bool {
        switch accessorBlock?.accessors {
        case nil: true
        case .getter: false
        case .accessors(let list):
            list.allSatisfy { ["willSet", "didSet"].contains($0.accessorSpecifier.text) }
        }
    }
}

/// A stored property, a parameter or an associated value, and its encoding.
struct Coded {
    /// In JSON.
    var key: String
    /// The type in the code; nil if it follows from the initial value.
    var type: String?
    /// The default for a missing value; only for commands and queries.
    var fallback: String?

    init(key: String, type: TypeSyntax?, value: ExprSyntax? = nil) {
        self.key = key
        self.type = type.map(\.text) ?? value.flatMap(Self.type(of:))
    }

    /// The type of a literal.
    private static func type(of value: ExprSyntax) -> String? {
        switch value.kind {
        case .integerLiteralExpr: return "Int"
        case .booleanLiteralExpr: return "Bool"
        case .stringLiteralExpr: return "String"
        case .floatLiteralExpr: return "Double"
        case .prefixOperatorExpr:
            return value.as(PrefixOperatorExprSyntax.self).flatMap { type(of: $0.expression) }
        default: return nil
        }
    }

    /// The type without the question mark of an optional.
    var wrapped: String? {
        guard let type else { return nil }
        if type.hasSuffix("?") { return String(type.dropLast()) }
        if type.hasPrefix("Optional<"), type.hasSuffix(">") { return String(type.dropFirst(9).dropLast()) }
        return nil
    }
    var isOptional: Bool { wrapped != nil }

    /// The method of `JSONReader` for the type; `value` uses `Codable`.
    private var reader: String {
        switch wrapped ?? type {
        case "Int": "int()"
        case "Int64": "int64()"
        case "UInt64": "uint64()"
        case "String": "string()"
        case "Bool": "bool()"
        case "Double": "double()"
        default: "value()"
        }
    }

    /// Code that reads the value from the object `source`.
    func read(from source: String) -> String {
        if let fallback { return "try \(source).optionalMember(\"\(key)\")?.\(reader) ?? \(fallback)" }
        if isOptional { return "try \(source).optionalMember(\"\(key)\")?.\(reader)" }
        return "try \(source).member(\"\(key)\").\(reader)"
    }

    /// Code that writes the value as a member of the current object.
    func write(_ value: String) -> String {
        isOptional
            ? "if let value = \(value) { json.member(\"\(key)\", value) }" : "json.member(\"\(key)\", \(value))"
    }

    /// Whether its JSON is one whole number of 64 bits.
    var isWholeNumber: Bool { (type == "Int64" || type == "Int") && fallback == nil }
    /// Whether every value can be encoded.
    var isAlwaysStorable: Bool { ["Int", "Int64", "UInt64", "Bool"].contains(wrapped ?? type ?? "") }
}

extension [Coded] {
    /// The body of `write(to:)` for an object of these members.
    func object(_ value: (Coded) -> String, opening: String = "json.object") -> String {
        guard !isEmpty else { return "\(opening) { _ in }" }
        return "\(opening) { json in\n\(map { $0.write(value($0)) }.joined(separator: "\n"))\n}"
    }
}
