import HoldfastEntities
public import HoldfastJSON

// With `Codable`, reading a command and writing its reply would take longer than deciding it.

// MARK: Commands

extension Ledger.Add: DirectJSON {
    public init(json: JSONReader) throws { try self.init(json) }

    public func write(to json: inout JSONWriter) {
        json.object { json in
            json.member("by", by)
            if let min { json.member("min", min) }
            if let max { json.member("max", max) }
            json.window(expiresIn: expiresIn, per: per)
            if let note { json.member("note", note) }
            if let also { json.member("also", also) }
        }
    }
}

extension Ledger.Reserve: DirectJSON {
    public init(json: JSONReader) throws { try self.init(json) }

    public func write(to json: inout JSONWriter) {
        json.object { json in
            json.member("hold", hold)
            json.member("by", by)
            if let min { json.member("min", min) }
            if let max { json.member("max", max) }
            json.window(expiresIn: expiresIn, per: per)
            if let releaseIn { json.member("releaseIn", releaseIn) }
            if let note { json.member("note", note) }
        }
    }
}

extension Ledger.Settle: DirectJSON {
    public init(json: JSONReader) throws { try self.init(json) }

    public func write(to json: inout JSONWriter) {
        json.object { json in
            json.member("hold", hold)
            json.member("by", by)
            if let note { json.member("note", note) }
            if let also { json.member("also", also) }
            if let strict { json.member("strict", strict) }
        }
    }
}

extension Ledger.Release: DirectJSON {
    public init(json: JSONReader) throws { try self.init(json) }

    public func write(to json: inout JSONWriter) {
        json.object { json in
            json.member("hold", hold)
        }
    }
}

/// A ledger's first open hold encodes this command for its timer.
extension Ledger.Expire: DirectJSON {
    init(json: JSONReader) throws { try json.requireObject() }
    func write(to json: inout JSONWriter) { json.object { _ in } }
}

// MARK: Replies

extension Ledger.Figures: DirectJSON {
    public init(json: JSONReader) throws {
        balance = try json.member("balance").int64()
        held = try json.member("held").int64()
        available = try json.member("available").int64()
    }

    public func write(to json: inout JSONWriter) {
        json.object { json in
            json.member("balance", balance)
            json.member("held", held)
            json.member("available", available)
        }
    }
}

extension Ledger.Reserved: DirectJSON {
    public init(json: JSONReader) throws {
        try self.init(Ledger.Figures(json: json), until: Moment(milliseconds: json.member("until").int64()))
    }

    public func write(to json: inout JSONWriter) {
        json.object { json in
            json.member("balance", balance)
            json.member("held", held)
            json.member("available", available)
            json.member("until", until.milliseconds)
        }
    }
}

extension Ledger.Settled: DirectJSON {
    public init(json: JSONReader) throws {
        try self.init(
            Ledger.Figures(json: json), overrun: json.member("overrun").int64(), late: json.member("late").bool(),
            call: json.optionalMember("call")?.string(), estimates: json.optionalMember("estimates")?.string())
    }

    public func write(to json: inout JSONWriter) {
        json.object { json in
            json.member("balance", balance)
            json.member("held", held)
            json.member("available", available)
            json.member("overrun", overrun)
            json.member("late", late)
            if let call { json.member("call", call) }
            if let estimates { json.member("estimates", estimates) }
        }
    }
}
