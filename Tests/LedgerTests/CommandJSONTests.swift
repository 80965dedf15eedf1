import HoldfastJSON
import HoldfastLedger
import HoldfastPrimitives
import TestSupport
import Testing

@Suite(.queued) struct CommandJSONTests {
    private static let validValues = [
        "hold": #""call-17""#, "by": "-100", "min": "-5", "max": "1e3", "releaseIn": "60", "note": #""é\n""#,
        "also": #"[{"kind":"counter","id":"a","by":1}]"#, "strict": "true", "balance": "1", "held": "2",
        "available": "3", "until": "4", "overrun": "5", "late": "false",
    ]
    private static let otherValues = [
        "null", "0", "7", "-7", "1.5", "9223372036854775807", "9223372036854775808", "false", "[]", "{}", #""""#,
        #""a b""#, "\"\(String(repeating: "x", count: 257))\"", #"[{"id":"","by":1}]"#, #"[{"id":"a","by":1,"x":1}]"#,
    ]

    /// An object in which most of the fields are valid, and some are missing, wrong or unknown.
    private func object(with fields: [String], _ random: inout RandomGenerator) -> String {
        func chance(_ percent: Int) -> Bool { Int.random(in: 0..<100, using: &random) < percent }
        var members = chance(10) ? [#""unknown":1"#] : []
        for field in fields where chance(90) {
            let value = chance(85) ? Self.validValues[field] : Self.otherValues.randomElement(using: &random)
            members.append("\"\(field)\":\(value!)")
        }
        return "{\(members.shuffled(using: &random).joined(separator: ","))}"
    }

    private func compare<Value: DirectJSON & Equatable>(_: Value.Type, _ fields: String...) throws {
        var random = RandomGenerator(seed: 1)
        let coder = JSONCoder<Value>()
        var accepted = 0
        for text in Self.otherValues + (0..<300).map({ _ in object(with: fields, &random) }) {
            let bytes = Array(text.utf8)
            let expected: Value
            do throws(JSONError) { expected = try JSON.decode(Value.self, from: bytes, isWhole: true) } catch {
                let found = #expect(throws: JSONError.self, "\(text)") { try coder.decode(bytes, isWhole: true) }
                #expect(found?.code == error.code, "\(text)")
                #expect(found?.description == error.description, "\(text)")
                continue
            }
            #expect(try coder.decode(bytes, isWhole: true) == expected, "\(text)")
            #expect(try coder.encode(expected) == JSON.encode(expected), "\(text)")
            accepted += 1
        }
        #expect((20..<280).contains(accepted))
    }

    @Test func `commands have the same values, bytes and errors as with Codable`() throws {
        try compare(Ledger.Add.self, "by", "min", "max", "note", "also")
        try compare(Ledger.Reserve.self, "hold", "by", "min", "max", "releaseIn", "note")
        try compare(Ledger.Settle.self, "hold", "by", "note", "also", "strict")
        try compare(Ledger.Release.self, "hold")
    }

    @Test func `replies have the same values, bytes and errors as with Codable`() throws {
        try compare(Ledger.Figures.self, "balance", "held", "available")
        try compare(Ledger.Reserved.self, "balance", "held", "available", "until")
        try compare(Ledger.Settled.self, "balance", "held", "available", "overrun", "late")
    }
}
