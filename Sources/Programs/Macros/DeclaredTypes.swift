import SwiftDiagnostics
import SwiftSyntax
import SwiftSyntaxMacros

extension EntityMacro {
    private static let requiredTypes = [
        "version": "UInt32", "upcasts": "Upcasts", "commands": "Commands<Self>", "queries": "Queries<Self>",
    ]

    /// Warns of a static property that has the name of a requirement and evidently another type, so that Swift uses the
    /// requirement's default instead. It is no error, because earlier releases compiled such code.
    static func checkDeclaredTypes(of type: StructDeclSyntax, _ context: some MacroExpansionContext) {
        let variables = type.memberBlock.members.compactMap { $0.decl.as(VariableDeclSyntax.self) }
        for variable in variables where variable.modifiers.contains(where: { $0.name.text == "static" }) {
            for binding in variable.bindings where hasStandardType(binding) {
                let name = binding.pattern.text
                guard let required = requiredTypes[name] else { continue }
                context.report(
                    "Holdfast ignores this `\(name)`, because it has the wrong type: declare it as `\(name): \(required)`",
                    at: binding, severity: .warning)
            }
        }
    }

    /// A macro sees no types, so it cannot judge a call or a type alias.
    private static func hasStandardType(_ binding: PatternBindingSyntax) -> Bool {
        guard let type = binding.typeAnnotation?.type else {
            let literals: [SyntaxKind] = [
                .integerLiteralExpr, .floatLiteralExpr, .stringLiteralExpr, .arrayExpr, .dictionaryExpr,
            ]
            return binding.initializer.map { literals.contains($0.value.kind) } ?? false
        }
        let scalars = [
            "Int", "Int8", "Int16", "Int32", "Int64", "UInt", "UInt8", "UInt16", "UInt64", "Double", "String",
        ]
        return [.arrayType, .dictionaryType, .optionalType].contains(type.kind) || scalars.contains(type.text)
    }
}
