internal import HoldfastJSON

/// The JSON of a page, as `docs/reference/wire-protocol.md` describes it.
///
/// It does without `Codable`, which would cost more for each entity or group than reading it from the journal does.
extension EntityPage {
    package func encoded() -> [UInt8] {
        JSON.object { json in
            json.array("entities", entities) { json, entity in json.object(entity.writeMembers) }
            if let next { json.member("next", next) }
            if let keys { json.member("keys", keys) }
            if let aggregate { json.object("aggregate", aggregate.writeMembers) }
            if let groups { json.array("groups", groups) { json, group in json.object(group.writeMembers) } }
            if let orders { json.member("orders", orders) }
            if let stateVersion { json.member("stateVersion", UInt64(stateVersion)) }
        }
    }

    package init(encoded bytes: [UInt8]) throws {
        self = try JSON.read(bytes) { json in
            var page = EntityPage(
                entities: try json.member("entities").elements(ListedEntity.init(json:)),
                next: try json.optionalMember("next")?.string())
            page.keys = try json.optionalMember("keys")?.value([JSONValue].self)
            page.aggregate = try json.optionalMember("aggregate").map(Aggregate.init(json:))
            page.groups = try json.optionalMember("groups")?.elements(Grouping.Group.init(json:))
            page.orders = try json.optionalMember("orders")?.value(PageOrders.self)
            page.stateVersion = try json.optionalMember("stateVersion")?.value(UInt32.self)
            return page
        }
    }
}

extension ListedEntity {
    fileprivate init(json: JSONReader) throws {
        let hasState = try json.optionalMember("quarantined")?.bool() != true
        self.init(
            id: try json.member("id").string(), revision: try json.member("revision").uint64(),
            state: hasState ? try json.member("state").text() : nil)
    }

    fileprivate func writeMembers(to json: inout JSONWriter) {
        json.member("id", id)
        json.member("revision", revision)
        json.member("state", state ?? .null)
        if state == nil { json.member("quarantined", true) }
    }
}

extension Aggregate {
    fileprivate init(json: JSONReader) throws {
        guard let sum = Int128(try json.member("sum").string()) else {
            throw JSONError(.malformed, "the sum is not an integer")
        }
        self.init()
        self.sum = sum
        count = try json.member("count").int()
        min = try json.member("min").any()
        max = try json.member("max").any()
    }

    /// The sum is a string, as it may exceed 64 bits.
    fileprivate func writeMembers(to json: inout JSONWriter) {
        json.member("count", count)
        json.member("sum", Int64(exactly: sum).map { String($0) } ?? String(sum))
        json.member("min", scalar: min)
        json.member("max", scalar: max)
    }
}

extension Grouping.Group {
    fileprivate init(json: JSONReader) throws {
        self.init(key: try json.member("key").any(), aggregate: try Aggregate(json: json.member("aggregate")))
    }

    fileprivate func writeMembers(to json: inout JSONWriter) {
        json.member("key", scalar: key)
        json.object("aggregate", aggregate.writeMembers)
    }
}

extension JSONText {
    fileprivate static let null = JSONText(checked: Array("null".utf8))
}

extension JSONWriter {
    fileprivate mutating func member(_ key: StaticString, scalar: JSONValue) {
        switch scalar {
        case .null: member(key, JSONText.null)
        case .string(let text): member(key, text)
        default: member(key, JSONText(checked: scalar.serialized()))
        }
    }
}

extension JSONReader {
    fileprivate func elements<Element>(_ read: (JSONReader) throws -> Element) throws -> [Element] {
        var elements: [Element] = []
        try forEachElement { elements.append(try read($0)) }
        return elements
    }
}
