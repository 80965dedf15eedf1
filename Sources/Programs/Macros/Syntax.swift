import SwiftParser
import SwiftSyntax

extension SyntaxProtocol {
    /// The code without surrounding white space and comments.
    var text: String { trimmedDescription }
}

extension TokenSyntax {
    /// The name without the backticks that a keyword needs.
    var name: String { identifier?.name ?? text }
}

extension String {
    /// As an identifier: keywords get backticks.
    var asName: String { isValidSwiftIdentifier(for: .variableName) ? self : "`\(self)`" }
    /// As a type's name.
    var capitalized: String { prefix(1).uppercased() + dropFirst() }
}

extension DeclGroupSyntax {
    /// `public ` or `package `, for generated declarations; empty without either.
    var access: String {
        for modifier in modifiers where ["public", "package", "open"].contains(modifier.name.text) {
            return modifier.name.text == "package" ? "package " : "public "
        }
        return ""
    }

    /// Whether the declaration itself lists the protocol.
    func conforms(to name: String) -> Bool {
        inheritanceClause?.inheritedTypes.contains { $0.type.text == name } ?? false
    }

    /// The names that the type declares itself.
    var declaredNames: Set<String> {
        var names: Set<String> = []
        for member in memberBlock.members {
            if let variable = member.decl.as(VariableDeclSyntax.self) {
                for binding in variable.bindings { names.insert(binding.pattern.text) }
            } else if let function = member.decl.as(FunctionDeclSyntax.self) {
                names.insert(function.name.name)
            } else if let type = member.decl.asProtocol((any NamedDeclSyntax).self) {
                names.insert(type.name.name)
            } else if let initializer = member.decl.as(InitializerDeclSyntax.self) {
                let labels = initializer.signature.parameterClause.parameters.map { "\($0.firstName.name):" }
                names.insert("init(\(labels.joined()))")
            }
        }
        return names
    }
}

extension AttributeSyntax {
    /// The name without its module.
    var name: String { attributeName.as(MemberTypeSyntax.self)?.name.text ?? attributeName.text }
}

extension AttributeListSyntax {
    /// The attribute of that name, with or without its module.
    func attribute(_ name: String) -> AttributeSyntax? {
        compactMap { $0.as(AttributeSyntax.self) }.first { $0.name == name }
    }
}

extension ExprSyntax {
    /// The text of a literal without interpolation; nil for anything else.
    var literalText: String? { self.as(StringLiteralExprSyntax.self)?.representedLiteralValue }
}
