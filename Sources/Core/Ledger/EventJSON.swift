import HoldfastEntities
public import HoldfastJSON

// Each event is written once and read by every replica, and `Codable` is several times slower.

extension Ledger.Event: DirectJSON {
    public init(json: JSONReader) throws {
        let (name, fields) = try json.onlyMember()
        let (by, balance) = (try fields.member("by").int64(), try fields.member("balance").int64())
        func hold() throws -> String { try fields.member("hold").string() }
        func estimate() throws -> Int64 { try fields.member("estimate").int64() }
        func moment(_ key: String) throws -> Moment { Moment(milliseconds: try fields.member(key).int64()) }
        func text(_ key: String) throws -> String? { try fields.optionalMember(key)?.string() }
        func also() throws -> [Ledger.Change]? { try fields.optionalMember("also")?.value([Ledger.Change].self) }
        self =
            switch name {
            case "added": try .added(by: by, balance: balance, note: text("note"), from: text("from"), also: also())
            case "reserved":
                try .reserved(
                    by: by, balance: balance, hold: hold(), estimate: estimate(), until: moment("until"),
                    note: text("note"))
            case "extended":
                try .extended(
                    by: by, balance: balance, hold: hold(), estimate: estimate(), until: moment("until"),
                    note: text("note"))
            case "settled":
                try .settled(
                    by: by, balance: balance, hold: hold(), estimate: estimate(),
                    late: fields.optionalMember("late")?.bool(), note: text("note"), from: text("from"), also: also())
            case "released": try .released(by: by, balance: balance, hold: hold(), estimate: estimate())
            case "expired": try .expired(by: by, balance: balance, hold: hold(), estimate: estimate())
            case "forgotten": try .forgotten(by: by, balance: balance, through: moment("through"))
            case "undelivered":
                try .undelivered(
                    by: by, balance: balance, revision: fields.member("revision").uint64(),
                    change: fields.member("change").value(), reason: fields.member("reason").string())
            case "windowStarted":
                try .windowStarted(
                    by: by, balance: balance, until: moment("until"),
                    expiresIn: fields.optionalMember("expiresIn")?.int64(),
                    per: fields.optionalMember("per")?.value(LimitWindow.Period.self))
            case "windowEnded": .windowEnded(by: by, balance: balance)
            default: throw json.unknownCase()
            }
    }

    public func write(to json: inout JSONWriter) {
        switch self {
        case .added(let by, let balance, let note, let from, let also):
            json.event("added", by, balance) { $0.cause(note, from, also) }
        case .reserved(let by, let balance, let hold, let estimate, let until, let note):
            json.event("reserved", by, balance) { $0.hold(hold, estimate, until: until, note: note) }
        case .extended(let by, let balance, let hold, let estimate, let until, let note):
            json.event("extended", by, balance) { $0.hold(hold, estimate, until: until, note: note) }
        case .settled(let by, let balance, let hold, let estimate, let late, let note, let from, let also):
            json.event("settled", by, balance) { json in
                json.hold(hold, estimate)
                if let late { json.member("late", late) }
                json.cause(note, from, also)
            }
        case .released(let by, let balance, let hold, let estimate):
            json.event("released", by, balance) { $0.hold(hold, estimate) }
        case .expired(let by, let balance, let hold, let estimate):
            json.event("expired", by, balance) { $0.hold(hold, estimate) }
        case .forgotten(let by, let balance, let through):
            json.event("forgotten", by, balance) { $0.member("through", through.milliseconds) }
        case .undelivered(let by, let balance, let revision, let change, let reason):
            json.event("undelivered", by, balance) { json in
                json.member("revision", revision)
                json.member("change", change)
                json.member("reason", reason)
            }
        case .windowStarted(let by, let balance, let until, let expiresIn, let per):
            json.event("windowStarted", by, balance) { json in
                json.member("until", until.milliseconds)
                json.window(expiresIn: expiresIn, per: per)
            }
        case .windowEnded(let by, let balance): json.event("windowEnded", by, balance) { _ in }
        }
    }
}

extension JSONWriter {
    fileprivate mutating func event(
        _ name: StaticString, _ by: Int64, _ balance: Int64, _ members: (inout JSONWriter) -> Void
    ) {
        object { json in
            json.object(name) { json in
                json.member("by", by)
                json.member("balance", balance)
                members(&json)
            }
        }
    }

    fileprivate mutating func hold(_ name: String, _ estimate: Int64, until: Moment? = nil, note: String? = nil) {
        member("hold", name)
        member("estimate", estimate)
        if let until { member("until", until.milliseconds) }
        if let note { member("note", note) }
    }

    mutating func window(expiresIn: Int64?, per: LimitWindow.Period?) {
        if let expiresIn { member("expiresIn", expiresIn) }
        if let per { member("per", per.rawValue) }
    }

    fileprivate mutating func cause(_ note: String?, _ from: String?, _ also: [Ledger.Change]?) {
        if let note { member("note", note) }
        if let from { member("from", from) }
        if let also { member("also", also) }
    }
}
