import HoldfastEntities
public import HoldfastJSON

// Optional: `Codable` gives the same bytes, which `EntityTester` checks. These types are coded several times in each
// paid call. The callers' commands are not here, so that their validation stands in one place.

extension Ledger.Event: DirectJSON {
    public init(json: JSONReader) throws {
        let (name, fields) = try json.onlyMember()
        let (by, balance) = (try fields.member("by").int64(), try fields.member("balance").int64())
        var hold: String { get throws { try fields.member("hold").string() } }
        var estimate: Int64 { get throws { try fields.member("estimate").int64() } }
        var until: Moment { get throws { Moment(milliseconds: try fields.member("until").int64()) } }
        var note: String? { get throws { try fields.optionalMember("note")?.string() } }
        var from: String? { get throws { try fields.optionalMember("from")?.string() } }
        var also: [Ledger.Change]? { get throws { try fields.optionalMember("also")?.value() } }
        switch name {
        case "added":
            self = try .added(by: by, balance: balance, note: note, from: from, also: also)
        case "reserved":
            self = try .reserved(by: by, balance: balance, hold: hold, estimate: estimate, until: until, note: note)
        case "extended":
            self = try .extended(by: by, balance: balance, hold: hold, estimate: estimate, until: until, note: note)
        case "settled":
            self = try .settled(
                by: by, balance: balance, hold: hold, estimate: estimate, late: fields.optionalMember("late")?.bool(),
                note: note, from: from, also: also)
        case "released":
            self = try .released(by: by, balance: balance, hold: hold, estimate: estimate)
        case "expired":
            self = try .expired(by: by, balance: balance, hold: hold, estimate: estimate)
        case "forgotten":
            self = try .forgotten(by: by, balance: balance, through: fields.member("through").value())
        case "undelivered":
            self = try .undelivered(
                by: by, balance: balance, revision: fields.member("revision").uint64(),
                change: fields.member("change").value(), reason: fields.member("reason").string())
        default:
            throw json.unknownCase()
        }
    }

    public func write(to json: inout JSONWriter) {
        switch self {
        case .added(let by, let balance, let note, let from, let also):
            json.event("added", by: by, balance: balance) { $0.explanation(note: note, from: from, also: also) }
        case .reserved(let by, let balance, let hold, let estimate, let until, let note):
            json.event("reserved", by: by, balance: balance) { json in
                json.hold(hold, estimate: estimate, until: until)
                json.explanation(note: note)
            }
        case .extended(let by, let balance, let hold, let estimate, let until, let note):
            json.event("extended", by: by, balance: balance) { json in
                json.hold(hold, estimate: estimate, until: until)
                json.explanation(note: note)
            }
        case .settled(let by, let balance, let hold, let estimate, let late, let note, let from, let also):
            json.event("settled", by: by, balance: balance) { json in
                json.hold(hold, estimate: estimate)
                if let late { json.member("late", late) }
                json.explanation(note: note, from: from, also: also)
            }
        case .released(let by, let balance, let hold, let estimate):
            json.event("released", by: by, balance: balance) { $0.hold(hold, estimate: estimate) }
        case .expired(let by, let balance, let hold, let estimate):
            json.event("expired", by: by, balance: balance) { $0.hold(hold, estimate: estimate) }
        case .forgotten(let by, let balance, let through):
            json.event("forgotten", by: by, balance: balance) { $0.member("through", through) }
        case .undelivered(let by, let balance, let revision, let change, let reason):
            json.event("undelivered", by: by, balance: balance) { json in
                json.member("revision", revision)
                json.member("change", change)
                json.member("reason", reason)
            }
        }
    }
}

extension Ledger.Receive: DirectJSON {
    init(json: JSONReader) throws {
        self.init(
            by: try json.member("by").int64(), hold: try json.optionalMember("hold")?.string(),
            note: try json.optionalMember("note")?.string(), from: try json.member("from").string())
    }

    func write(to json: inout JSONWriter) {
        json.object { json in
            json.member("by", by)
            if let hold { json.member("hold", hold) }
            json.explanation(note: note, from: from)
        }
    }
}

extension JSONWriter {
    fileprivate mutating func event(
        _ name: StaticString, by: Int64, balance: Int64, _ otherMembers: (inout JSONWriter) -> Void
    ) {
        object { json in
            json.object(name) { json in
                json.member("by", by)
                json.member("balance", balance)
                otherMembers(&json)
            }
        }
    }

    fileprivate mutating func hold(_ name: String, estimate: Int64, until: Moment? = nil) {
        member("hold", name)
        member("estimate", estimate)
        if let until { member("until", until.milliseconds) }
    }

    fileprivate mutating func explanation(note: String?, from: String? = nil, also: [Ledger.Change]? = nil) {
        if let note { member("note", note) }
        if let from { member("from", from) }
        if let also { member("also", also) }
    }
}
