import HoldfastEntities
import HoldfastLedger
import TestSupport
import Testing

@testable import HoldfastTypedClients

/// A kind's name must not hide a name that the generated client needs.
@Suite(.queued) struct ClientNameTests {
    struct Numbers: Entity {
        static let kind = "array"
        static let commands: Commands<Self> = [:]
        var values: [String: [Int]] = [:]
        enum Event: Codable, Sendable { case cleared }
        mutating func apply(_ event: Event) {}
    }

    struct House: Entity {
        static let kind = "property"
        static let commands: Commands<Self> = [:]
        enum Event: Codable, Sendable { case sold }
        mutating func apply(_ event: Event) {}
    }

    private let client = TypedClient(program: "shop", kinds: [House.self, Numbers.self, Ledger.self])

    @Test(arguments: TypedClient.Language.allCases)
    func `every type name that a client uses is reserved`(language: TypedClient.Language) {
        let commentsAndTexts =
            language == .python
            ? #/"""[\s\S]*?"""|"[^"\n]*"|'[^'\n]*'|#.*/# : #//\*[\s\S]*?\*/|//.*|"[^"\n]*"|`[^`\n]*`|/\^[^/\n]*//#
        let code = client.source(in: language).replacing(commentsAndTexts, with: " ")
        let used = Set(code.matches(of: #/[^.\w]([A-Z]\w*)/#).map { String($0.1) })
        let generated = client.kinds.map(\.type) + client.declarations.map(\.name)
        // Type parameters and keys, which a kind's type cannot hide.
        let local = ["Accept", "Authorization", "Data", "Event", "Item", "Reply", "Result", "State", "Type"]
        let reserved = TypedClient.reservedTypes.union(TypedClient.reservationTypes)
        #expect(used.contains("Receipt"))
        #expect(used.subtracting(generated + local).subtracting(reserved) == [])
    }

    @Test func `kinds named array and property do not shadow built-in names`() throws {
        #expect(client.source(in: .typescript).contains("export class Array_ extends"))
        let python = client.source(in: .python)
        let member = try #require(python.firstRange(of: "def property(self)"))
        #expect(python.contains("def array(self)") && !python[member.upperBound...].contains("@property"))
    }
}
