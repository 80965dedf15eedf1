import SwiftCompilerPlugin
import SwiftDiagnostics
import SwiftSyntax
import SwiftSyntaxMacros

/// The compiler plug-in for `HoldfastMacros`.
@main struct Plugin: CompilerPlugin {
    let providingMacros: [any Macro.Type] = [EntityMacro.self, MessageMacro.self, DirectJSONMacro.self]
}

/// `@Command` and `@Query`: mark methods for `@Entity`, which generates the message types.
enum MessageMacro: PeerMacro {
    static func expansion(
        of node: AttributeSyntax, providingPeersOf declaration: some DeclSyntaxProtocol,
        in context: some MacroExpansionContext
    ) throws -> [DeclSyntax] {
        guard context.lexicalContext.first?.as(StructDeclSyntax.self)?.attributes.attribute("Entity") != nil else {
            let name = node.attributeName.text
            throw CodeError("@\(name) must be in a struct that has @Entity, not in an extension of it")
        }
        return []
    }
}

/// An error in an author's code: what is wrong, and what to do.
struct CodeError: DiagnosticMessage, Error {
    let message: String
    let severity: DiagnosticSeverity
    var diagnosticID: MessageID { MessageID(domain: "HoldfastMacros", id: "code") }

    init(_ message: String, severity: DiagnosticSeverity = .error) {
        self.message = message
        self.severity = severity
    }
}

extension MacroExpansionContext {
    /// Shows an error or a warning at a node of the author's code.
    func report(_ message: String, at node: some SyntaxProtocol, severity: DiagnosticSeverity = .error) {
        diagnose(Diagnostic(node: Syntax(node), message: CodeError(message, severity: severity)))
    }
}
