import Foundation
import Holdfast
import HoldfastEntities
import HoldfastJSON
import HoldfastSchemas
import TestSupport
import Testing

@testable import HoldfastExamples

/// Compares schemas derived from types with what those types encode.
@Suite(.queued) struct SchemaTests {
    /// Describes how a value violates its schema; nil if it does not. Supports the part of JSON Schema that our schemas
    /// use.
    private func flaw(of value: JSONValue, _ schema: JSONValue, at place: String = "") -> String? {
        if let choices = schema["anyOf"]?.array {
            return choices.contains { flaw(of: value, $0) == nil } ? nil : "\(place): \(value) is none of \(choices)"
        }
        if let choices = schema["oneOf"]?.array {
            return choices.count { flaw(of: value, $0) == nil } == 1
                ? nil : "\(place): \(value) is not one of \(choices)"
        }
        if let listed = schema["enum"]?.array {
            return listed.contains(value) ? nil : "\(place): \(value) is not among \(listed)"
        }
        switch schema["type"]?.string {
        case nil: return nil
        case "object":
            guard let members = value.object?.members else { return "\(place): \(value) is no object" }
            for name in schema["required"]?.array ?? [] where value[name.string ?? ""] == nil {
                return "\(place): \(name) is missing"
            }
            for member in members {
                guard let inner = schema["properties"]?[member.key] ?? schema["additionalProperties"] else { continue }
                if inner == false { return "\(place): \(member.key) is not expected" }
                if let flaw = flaw(of: member.value, inner, at: "\(place)/\(member.key)") { return flaw }
            }
            return nil
        case "array":
            return (value.array ?? []).lazy.compactMap { flaw(of: $0, schema["items"] ?? [:], at: place + "[]") }.first
        case "integer": return value.integer == nil ? "\(place): \(value) is no integer" : nil
        case "string": return value.string == nil ? "\(place): \(value) is no string" : nil
        case "boolean": return value.bool == nil ? "\(place): \(value) is no boolean" : nil
        case "number": return value.double == nil ? "\(place): \(value) is no number" : nil
        case "null": return value.isNull ? nil : "\(place): \(value) is not null"
        case let other?: return "\(place): the type \(other) is not known here"
        }
    }

    private func check<Value: Codable & Sendable>(_ values: [Value]) throws {
        let schema = Schema.of(Value.self)
        #expect(schema != [:], "\(Value.self) has an open schema")
        for value in values {
            let json = try JSONValue.parse(JSON.encode(value))
            #expect(flaw(of: json, schema) == nil, "\(schema)")
        }
    }

    @Test func `the examples' JSON matches their schemas`() throws {
        try check([BankAccount.Event.deposited(cents: 5), .sent(cents: 1, to: "bob"), .closed])
        try check([BankAccount.Denial.notPositive, .overdrawn(balance: 3)])
        try check([BankAccount()])
        try check([BankAccount.Transfer(to: "bob", cents: 1)])
        try check([BankAccount.Close()])
        let items = [Order.Item(sku: "a", quantity: 1, cents: 2)]
        try check([Order.Event.placed(items: items, total: 2), .paid(cents: 2), .expired])
        var order = Order()
        order.apply(.placed(items: items, total: 2))
        try check([Order(), order])
        try check([Order.Place(items: items, expiresAfterMilliseconds: 5)])
        try check([Order.Denial.notPayable(nil), .notPayable(.paid), .notTheTotal(5), .malformed])
        try check([Lease.Event.acquired(holder: "a", milliseconds: 1, until: Moment(milliseconds: 5)), .released])
        try check([Lease()])
        try check([Lease.Denial.taken(by: "a", until: Moment(milliseconds: 5)), .lost])
        try check([RateLimiter.Event.configured(burst: 1, perSecond: 1, at: 1)])
        try check([RateLimiter()])
        try check([RateLimiter.Denial.limited(retryAfterMilliseconds: 1), .malformed])
        var cart = ShoppingCart()
        cart.apply(.added(article: "a", quantity: 2))
        try check([ShoppingCart(), cart])
        try check([cart.quantities])
        try check([ShoppingCart.Denial.empty, .notThere(present: 1)])
        try check([Counter.Event.incremented(by: 1)])
        try check([Counter.Increment(by: 1)])
        try check([Counter.OutOfRange(balance: 1, by: 1)])
        try check([Done()])
    }

    @Test func `JSON that violates a schema is detected`() throws {
        let event = Schema.of(BankAccount.Event.self)
        #expect(event["oneOf"]?.array?.count == 6)
        for text in [
            #"{"deposited":{}}"#, #"{"deposited":{"cents":"5"}}"#, #"{"stolen":{"cents":5}}"#,
            #"{"closed":{},"deposited":{"cents":5}}"#, "5",
        ] {
            #expect(flaw(of: try JSONValue.parse(text), event) != nil, "\(text)")
        }
        #expect(flaw(of: "sold", Schema.of(Order.Status.self)) != nil)
    }

    private struct Tree: Codable, Hashable {
        var name: String; var branches: [Tree]; var id: UUID; var at: Date?; var kind: Kind
    }
    private enum Kind: Int, Codable { case one = 1, two }
    private struct Picky: Codable, Hashable {
        var word: String
        init(from decoder: any Decoder) throws {
            word = try decoder.singleValueContainer().decode(String.self)
            guard word == "sesame" else { throw CancellationError() }
        }
    }
    private struct Free: Codable { var picky: Picky; var number: Int }

    @Test func `recursive types get a finite schema, and types that cannot be inspected an open one`() {
        let tree = Schema.of(Tree.self)
        #expect(
            tree["properties"]?["branches"] == ["type": "array", "items": [:]]
                && tree["properties"]?["id"] == ["type": "string"], "\(tree)")
        #expect(
            tree["properties"]?["kind"] == ["enum": [1, 2]] && tree["required"] == ["name", "branches", "id", "kind"],
            "\(tree)")
        #expect(Schema.of(Picky.self) == [:] && Schema.of(Free.self) == [:])
    }
}
