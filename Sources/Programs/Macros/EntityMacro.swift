import SwiftSyntax
import SwiftSyntaxBuilder
import SwiftSyntaxMacros

/// `@Entity`: generates a kind's lists of commands and queries from its methods.
enum EntityMacro {
    /// The type's messages, without those with errors.
    private static func messages(of type: StructDeclSyntax, _ context: some MacroExpansionContext) -> [Message] {
        var messages: [Message] = []
        for member in type.memberBlock.members {
            do {
                guard let message = try Message(member.decl, of: type) else { continue }
                if let twin = messages.first(where: { !Set($0.names).isDisjoint(with: message.names) }) {
                    throw CodeError("\(message.function) and \(twin.function) have one name: give one of them another")
                }
                messages.append(message)
            } catch {
                context.report("\((error as? CodeError)?.message ?? "\(error)")", at: member.decl)
            }
        }
        return messages
    }
}

extension EntityMacro: MemberMacro {
    static func expansion(
        of node: AttributeSyntax, providingMembersOf declaration: some DeclGroupSyntax,
        conformingTo protocols: [TypeSyntax], in context: some MacroExpansionContext
    ) throws -> [DeclSyntax] {
        guard let type = declaration.as(StructDeclSyntax.self) else {
            throw CodeError("an entity is a value: make it a struct")
        }
        guard type.genericParameterClause == nil else { throw CodeError("an entity has no generic parameters") }
        let arguments = node.arguments?.as(LabeledExprListSyntax.self) ?? []
        guard let kind = arguments.first(where: { $0.label == nil })?.expression else {
            throw CodeError("the kind has no name: @Entity(\"account\")")
        }
        if let name = kind.literalText, let flaw = StableName.flaw(name) { throw CodeError(flaw) }
        checkFirstValues(of: type, context)
        DeterminismCheck(context).walk(type.memberBlock)

        let own = type.declaredNames
        let access = type.access
        let messages = messages(of: type, context)
        var members: [String] = []
        if !own.contains("kind") { members.append("\(access)static let kind: String = \(kind.text)") }
        if let version = arguments.first(where: { $0.label?.text == "version" })?.expression, !own.contains("version") {
            members.append("\(access)static let version: UInt32 = \(version.text)")
        }
        for role in [Message.Role.command, .query] where !own.contains(role.list) {
            let listed = messages.filter { $0.role == role }.flatMap { message in
                message.names.map { "\"\($0)\": \(message.typeName).self" }
            }
            guard !listed.isEmpty || role == .command else { continue }
            let entries = listed.isEmpty ? ":" : listed.joined(separator: ", ")
            members.append(
                "\(access)static let \(role.list): \(role.list.capitalized)<\(type.name.text)> = [\(entries)]"
            )
        }
        members += messages.filter { !own.contains($0.typeName) }.map { $0.declaration(access) }
        members.append(calls(messages, of: type, access))
        return members.map { "\(raw: $0)" }
    }

    /// The type behind `accounts["alice"].deposit(cents: 5)`.
    private static func calls(_ messages: [Message], of type: StructDeclSyntax, _ access: String) -> String {
        var lines = [
            "/// The entity's commands and queries, to be called on a reference to it.",
            "\(access)struct Calls: EntityCalls {", "private let target: EntityReference<\(type.name.text)>",
            "\(access)init(_ entity: EntityReference<\(type.name.text)>) { target = entity }",
        ]
        for message in messages where message.isOffered {
            lines.append(
                "\(access)var \(message.function.asName): \(message.typeName).Call { \(message.typeName).Call(entity: target) }"
            )
        }
        return (lines + ["}"]).joined(separator: "\n")
    }

    /// `init()` is the entity before its first event.
    private static func checkFirstValues(of type: StructDeclSyntax, _ context: some MacroExpansionContext) {
        guard !type.declaredNames.contains("init()") else { return }
        for member in type.memberBlock.members {
            guard let variable = member.decl.as(VariableDeclSyntax.self),
                !variable.modifiers.contains(where: { $0.name.text == "static" })
            else { continue }
            for binding in variable.bindings where binding.isStored && binding.initializer == nil {
                if binding.typeAnnotation?.type.is(OptionalTypeSyntax.self) ?? false { continue }
                context.report(
                    "\(binding.pattern.text) has no value before the entity's first event: give it one, or write init()",
                    at: binding)
            }
        }
    }
}

extension EntityMacro: MemberAttributeMacro {
    static func expansion(
        of node: AttributeSyntax, attachedTo declaration: some DeclGroupSyntax,
        providingAttributesFor member: some DeclSyntaxProtocol, in context: some MacroExpansionContext
    ) throws -> [AttributeSyntax] {
        guard let type = member.asProtocol((any DeclGroupSyntax).self), !type.conforms(to: "DirectJSON"),
            let name = member.asProtocol((any NamedDeclSyntax).self)?.name.name, name == "Event",
            member.is(EnumDeclSyntax.self) || member.is(StructDeclSyntax.self),
            type.attributes.attribute("DirectJSON") == nil, try DirectCoding(type) != nil
        else { return [] }
        return ["@DirectJSON"]
    }
}

extension EntityMacro: ExtensionMacro {
    static func expansion(
        of node: AttributeSyntax, attachedTo declaration: some DeclGroupSyntax,
        providingExtensionsOf type: some TypeSyntaxProtocol, conformingTo protocols: [TypeSyntax],
        in context: some MacroExpansionContext
    ) throws -> [ExtensionDeclSyntax] {
        guard let structure = declaration.as(StructDeclSyntax.self) else { return [] }
        let wanted = protocols.map(\.text)
        // `CallableEntity` implies `Entity`, but the compiler does not see that from other files.
        var conformances = ["Entity", "CallableEntity"]
        var code = ""
        if wanted.contains("DirectJSON"), let coding = try DirectCoding(structure) {
            conformances.append("DirectJSON")
            if coding.isAlwaysStorable { conformances.append("AlwaysStorable") }
            code = "\n\(coding.code)\n"
        }
        conformances.removeAll { !wanted.contains($0) }
        guard !conformances.isEmpty else { return [] }
        return [
            try ExtensionDeclSyntax(
                "extension \(type.trimmed): \(raw: conformances.joined(separator: ", ")) {\(raw: code)}")
        ]
    }
}

/// The rule for stored names, as in `HoldfastEntities`; here a violation is a compile-time error.
enum StableName {
    static func flaw(_ name: String) -> String? {
        let letters = name.utf8.allSatisfy { byte in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"): true
            case UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "_"): true
            default: false
            }
        }
        let isValid = letters && (1...64).contains(name.utf8.count) && name.first?.isLetter == true
        return isValid ? nil : "“\(name)”: a name is 1 to 64 of a–z, A–Z, 0–9, - and _, and begins with a letter"
    }
}

/// Finds code of an entity that may give different results on other machines or at other times, as replicas and replays
/// must agree.
///
/// It only knows names, so it finds common mistakes and not every one.
final class DeterminismCheck<Context: MacroExpansionContext>: SyntaxVisitor {
    private let context: Context

    init(_ context: Context) {
        self.context = context
        super.init(viewMode: .sourceAccurate)
    }

    override func visit(_ node: FunctionCallExprSyntax) -> SyntaxVisitorContinueKind {
        let called = node.calledExpression
        let isEmpty = node.arguments.isEmpty && node.trailingClosure == nil
        switch called.as(DeclReferenceExprSyntax.self)?.baseName.text {
        case "Date" where isEmpty: report("Date()", "context.now is the shard's time", node)
        case "UUID" where isEmpty: report("UUID()", "let the caller send it, or draw from context.random", node)
        case "SystemRandomNumberGenerator": report("a random number", Self.random, node)
        default: break
        }
        if let method = called.as(MemberAccessExprSyntax.self)?.declName.baseName.text,
            ["random", "randomElement", "shuffled", "shuffle"].contains(method),
            !node.arguments.contains(where: { $0.label?.text == "using" }), method != "random" || !isEmpty
        {
            report("a random number", Self.random, node)
        }
        return .visitChildren
    }

    override func visit(_ node: MemberAccessExprSyntax) -> SyntaxVisitorContinueKind {
        let clocks = ["Date", "ContinuousClock", "SuspendingClock", "DispatchTime"]
        if node.declName.baseName.text == "now", let base = node.base?.text, clocks.contains(base) {
            report("\(base).now", "context.now is the shard's time", node)
        }
        return .visitChildren
    }

    private static var random: String { "copy context.random into a variable and pass it by using:" }

    private func report(_ found: String, _ instead: String, _ node: some SyntaxProtocol) {
        context.report("\(found) differs from replica to replica: \(instead)", at: node)
    }
}
