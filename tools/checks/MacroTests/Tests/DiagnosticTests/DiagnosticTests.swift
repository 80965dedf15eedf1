import SwiftDiagnostics
import SwiftParser
import SwiftSyntax
import SwiftSyntaxBuilder
import SwiftSyntaxMacroExpansion
import SwiftSyntaxMacros
import Testing

@testable import HoldfastMacroPlugin

/// What the compiler says of entities that cannot be.
@Suite struct DiagnosticTests {
    private func errors(_ code: String) -> [String] {
        let file = Parser.parse(source: code)
        let context = BasicMacroExpansionContext(
            sourceFiles: [file: .init(moduleName: "Shop", fullFilePath: "Shop.swift")])
        let conformances: [TypeSyntax] = ["DirectJSON"]
        _ = file.expand(
            macroSpecs: [
                "Entity": MacroSpec(type: EntityMacro.self, conformances: conformances),
                "Command": MacroSpec(type: MessageMacro.self), "Query": MacroSpec(type: MessageMacro.self),
                "DirectJSON": MacroSpec(type: DirectJSONMacro.self, conformances: conformances),
            ],
            contextGenerator: { node in
                BasicMacroExpansionContext(sharingWith: context, lexicalContext: node.allMacroLexicalContexts())
            })
        return context.diagnostics.map(\.message)
    }

    @Test(arguments: [
        ("func buy() -> Decision<Event, Done> { at(Date()) }", "context.now"),
        ("func buy() -> Decision<Event, Done> { at(Date.now) }", "context.now"),
        ("func buy() -> Decision<Event, Done> { at(UUID()) }", "context.random"),
        ("func buy() -> Decision<Event, Done> { at(Int.random(in: 0..<6)) }", "context.random"),
        ("func buy() async -> Decision<Event, Done> { done }", "cannot wait"),
        ("mutating func buy() -> Decision<Event, Done> { done }", "returns events"),
        ("func buy() throws -> Decision<Event, Done> { done }", "throws(Denial)"),
        ("func buy() -> Int { 1 }", "Decision<Event, …>"),
        ("@OwnCommand func buy() -> Decision<Event, Done> { done }", "keep one"),
        ("func buy(note: String? = \"x\") -> Decision<Event, Done> { done }", "nil from its default"),
        ("func buy(counts: Int...) -> Decision<Event, Done> { done }", "is a value"),
    ])
    func `a command that cannot be one is an error`(_ command: String, _ words: String) {
        let found = errors("@Entity(\"shop\") struct Shop { @Command \(command) }")
        #expect(found.count == 1)
        #expect(found.first?.contains(words) == true, "\(found)")
    }

    @Test(arguments: [
        ("@Entity(\"a shop\") struct Shop {}", "begins with a letter"),
        ("@Entity(\"shop\") final class Shop {}", "make it a struct"),
        ("@Entity(\"shop\") struct Shop { var count: Int }", "before the entity's first event"),
        ("struct Shop { @Command func buy() -> Decision<Event, Done> { done } }", "has @Entity"),
        ("@Entity(\"shop\") struct Shop { @Query func a() throws(No) -> Int { 1 } }", "cannot refuse"),
        ("@DirectJSON enum Size: String { case small }", "leave it out"),
        ("@DirectJSON struct Price { @Rounded var cents: Int }", "leave it out"),
    ])
    func `a type that cannot be an entity is an error`(_ code: String, _ words: String) {
        let found = errors(code)
        #expect(found.contains { $0.contains(words) }, "\(found)")
    }

    @Test func `numbers from the context are allowed`() {
        let code = """
            @Entity("shop") struct Shop {
                var count = 0
                var name: String?
                static let limit: Int = 3
                mutating func apply(_ event: Event) {}
                @Command func buy(in context: Context) -> Decision<Event, Int> {
                    var random = context.random
                    return .reply(Int.random(in: 0..<6, using: &random))
                }
            }
            """
        #expect(errors(code) == [])
    }
}
