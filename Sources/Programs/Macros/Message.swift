import SwiftSyntax
import SwiftSyntaxBuilder

/// A command or query declared as a method or property, and the message type generated for it.
struct Message {
    enum Role {
        case command, query

        /// The entity's list of them.
        var list: String { self == .command ? "commands" : "queries" }
    }

    let role: Role
    /// The message type's protocol, which has the name of the attribute.
    private let conformance: String
    /// All names that it accepts; it is sent under the first.
    let names: [String]
    /// Its method or property.
    let function: String
    /// The entity.
    private let target: String
    private let parameters: Parameters
    private var isMethod = false
    /// `throws(Denial) ` or nothing.
    private var throwing = ""
    private var refusal = "Never"
    /// The method's return type.
    private let result: String
    /// The reply's type.
    private let reply: String

    /// The message type.
    var typeName: String { function.capitalized }
    /// Whether clients may send it.
    var isOffered: Bool { role == .query || conformance == "Command" }

    /// Nil for declarations that are neither a command nor a query.
    init?(_ declaration: DeclSyntax, of type: StructDeclSyntax) throws {
        let attributes = declaration.asProtocol((any WithAttributesSyntax).self)?.attributes
        let markers = ["Command", "InternalCommand", "OwnCommand", "Query"].compactMap { attributes?.attribute($0) }
        guard let attribute = markers.first else { return nil }
        guard markers.count == 1 else {
            throw CodeError("@\(attribute.name) and @\(markers[1].name) exclude each other: keep one")
        }
        conformance = attribute.name
        let role = conformance == "Query" ? Role.query : .command
        self.role = role
        target = type.name.text

        let returned: TypeSyntax
        if let method = declaration.as(FunctionDeclSyntax.self) {
            function = method.name.name
            isMethod = true
            returned = try Self.result(of: method, role)
            parameters = try Parameters(of: method)
            if let clause = method.signature.effectSpecifiers?.throwsClause {
                guard let error = clause.type?.text, role == .command else {
                    throw CodeError(
                        role == .command
                            ? "a refusal is sent to the caller, so its type must be known: throws(Denial)"
                            : "a query cannot refuse: let it return an optional")
                }
                (throwing, refusal) = ("throws(\(error)) ", error)
            }
        } else if let variable = declaration.as(VariableDeclSyntax.self), role == .query,
            let binding = variable.bindings.first, variable.bindings.count == 1
        {
            function = binding.pattern.text
            let literal = Coded(key: "", type: nil, value: binding.initializer?.value).type
            guard let type = binding.typeAnnotation?.type ?? literal.map({ "\(raw: $0)" }) else {
                throw CodeError("declare the type of \(function): callers get its JSON")
            }
            returned = type
            parameters = Parameters()
        } else {
            throw CodeError("a command is a method of its entity, and a query a method or a property")
        }

        result = returned.text
        reply = role == .command ? try Self.reply(in: returned) : result
        let given = attribute.arguments?.as(LabeledExprListSyntax.self)?.map(\.expression) ?? []
        let texts = given.compactMap(\.literalText)
        guard texts.count == given.count else {
            throw CodeError("names must be string literals: @Command(\"check-out\")")
        }
        names = texts.isEmpty ? [function] : texts
        for name in names {
            if let flaw = StableName.flaw(name) { throw CodeError(flaw) }
        }
    }

    private static func result(of method: FunctionDeclSyntax, _ role: Role) throws -> TypeSyntax {
        let modifiers = method.modifiers.map(\.name.text)
        guard !modifiers.contains("mutating") else {
            throw CodeError(
                "\(method.name.text) cannot change the entity: it returns events, and apply changes the state")
        }
        guard !modifiers.contains("static"), method.genericParameterClause == nil else {
            throw CodeError("\(method.name.text) must be a method of one entity, without generic parameters")
        }
        guard method.signature.effectSpecifiers?.asyncSpecifier == nil else {
            throw CodeError(
                "\(method.name.text) cannot wait: request side effects in its decision, with perform, tell or after")
        }
        guard let type = method.signature.returnClause?.type else {
            throw CodeError(
                role == .command
                    ? "a command returns its events and a reply: -> Decision<Event, Done>"
                    : "a query returns its reply")
        }
        return type
    }

    /// The second argument of `Decision<Event, Int64>`.
    private static func reply(in type: TypeSyntax) throws -> String {
        guard let generic = type.as(IdentifierTypeSyntax.self), generic.name.text == "Decision",
            let arguments = generic.genericArgumentClause?.arguments, arguments.count == 2,
            let reply = arguments.last?.argument
        else { throw CodeError("a command returns Decision<Event, …>: its events and a reply") }
        return reply.text
    }

    /// The message type, with its coding and `decide`.
    func declaration(_ access: String) -> String {
        let isCommand = role == .command
        let call = "entity.\(function.asName)" + (isMethod ? "(\(parameters.arguments.joined(separator: ", ")))" : "")
        var lines = [
            "/// `\(function)` as it is sent.",
            "\(access)struct \(typeName): \(conformance), DirectJSON {",
        ]
        for member in parameters.members { lines.append("\(access)var \(member.key.asName): \(member.type ?? "")") }
        lines.append("\(access)init(\(parameters.written.joined(separator: ", "))) {")
        for member in parameters.members { lines.append("self.\(member.key.asName) = \(member.key.asName)") }
        lines.append("}")
        if isCommand {
            lines += [
                "\(access)func decide(_ entity: \(target)\(parameters.takesContext ? ", in context: Context" : "")) \(throwing)-> \(result) {",
                "\(throwing.isEmpty ? "" : "try ")\(call)", "}",
            ]
        } else {
            lines += ["\(access)func answer(_ entity: \(target)) -> \(result) {", call, "}"]
        }
        lines.append(DirectCoding(members: parameters.members, access: access).code)
        if parameters.members.isEmpty {
            lines += [
                "\(access)static func recognize(_ json: [UInt8]) -> Self? {",
                #"json.count == 2 && json[0] == UInt8(ascii: "{") && json[1] == UInt8(ascii: "}") ? Self() : nil"#, "}",
            ]
        }
        if parameters.members.contains(where: { $0.fallback != nil }) { lines += codable(access) }
        if isOffered { lines += callable(access) }
        return (lines + ["}"]).joined(separator: "\n")
    }

    /// Members with a default may be missing, which synthesized `Codable` does not support.
    private func codable(_ access: String) -> [String] {
        var lines = [
            "\(access)init(from decoder: any Decoder) throws {",
            "let members = try decoder.container(keyedBy: CodingKeys.self)",
        ]
        for member in parameters.members {
            let key = member.key.asName
            let type = member.type ?? ""
            if let fallback = member.fallback {
                lines.append("self.\(key) = try members.decodeIfPresent(\(type).self, forKey: .\(key)) ?? \(fallback)")
            } else if let wrapped = member.wrapped {
                lines.append("self.\(key) = try members.decodeIfPresent(\(wrapped).self, forKey: .\(key))")
            } else {
                lines.append("self.\(key) = try members.decode(\(type).self, forKey: .\(key))")
            }
        }
        return lines + ["}"]
    }

    /// `accounts["alice"].deposit(cents: 5)`
    private func callable(_ access: String) -> [String] {
        let values = zip(parameters.members, parameters.written).map { member, parameter in
            parameter.hasPrefix("_ ") ? member.key.asName : "\(member.key): \(member.key.asName)"
        }
        let message = "\(typeName)(\(values.joined(separator: ", ")))"
        let isCommand = role == .command
        let error = isCommand ? "CommandError<\(refusal)>" : "Failure"
        return [
            "/// Sends it and waits for the reply.", "\(access)struct Call: Sendable {",
            "let entity: EntityReference<\(target)>",
            isCommand ? "@discardableResult" : "",
            "\(access)func callAsFunction(\(parameters.written.joined(separator: ", "))) async throws(\(error)) -> \(reply) {",
            isCommand ? "try await self.entity.send(\(message)).reply" : "try await self.entity.ask(\(message))", "}",
            "}",
        ].filter { !$0.isEmpty }
    }
}

/// A message's parameters.
private struct Parameters {
    /// The message's members.
    var members: [Coded] = []
    /// For callers: `to: String`.
    var written: [String] = []
    /// For the entity's method: `to: self.to`.
    var arguments: [String] = []
    var takesContext = false

    init() {}

    init(of method: FunctionDeclSyntax) throws {
        for parameter in method.signature.parameterClause.parameters {
            let label = parameter.firstName.name
            let prefix = label == "_" ? "" : "\(label): "
            let type = parameter.type.text
            guard !type.hasPrefix("inout "), parameter.ellipsis == nil else {
                throw CodeError("a message's parameter is a value: \(parameter.text) cannot be inout or variadic")
            }
            if type == "Context" || type.hasSuffix(".Context") {
                takesContext = true
                arguments.append("\(prefix)context")
                continue
            }
            let name = label == "_" ? (parameter.secondName ?? parameter.firstName).name : label
            var member = Coded(key: name, type: parameter.type)
            member.fallback = parameter.defaultValue.map(\.value.text)
            if member.fallback == "nil" { member.fallback = nil }
            if member.isOptional, member.fallback != nil {
                throw CodeError(
                    "\(name) may be left out, so it cannot tell nil from its default: make it one of the two")
            }
            members.append(member)
            arguments.append("\(prefix)self.\(name.asName)")
            let spelled = label == "_" ? "_ \(name.asName)" : name.asName
            let value = parameter.defaultValue.map { " = \($0.value.text)" } ?? ""
            written.append("\(spelled): \(type)\(value)")
        }
    }
}
