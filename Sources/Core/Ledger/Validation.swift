import HoldfastEntities

// Invalid values are refused while a command is read, not in `decide`. So the refusal is not remembered under the
// command's key, and `entity load` finds them before it sends a line.

extension Ledger.Add {
    /// Refuses values beyond ``Ledger/Limit``, and a `min` above `max`.
    public init(from decoder: any Decoder) throws { try self.init(decoder.container(keyedBy: Member.self)) }

    init(_ values: some CommandFields) throws {
        let by = try values.decode(Int64.self, forKey: .by)
        let (min, max) = try values.limits()
        let window = try values.window(by: by, max: max)
        self.init(
            by: by, min: min, max: max, expiresIn: window?.expiresIn, per: window?.per, note: try values.note(),
            also: try values.changes())
    }
}

extension Ledger.Reserve {
    /// Refuses values beyond ``Ledger/Limit``, a `min` above `max`, and an estimate of 0.
    public init(from decoder: any Decoder) throws { try self.init(decoder.container(keyedBy: Member.self)) }

    init(_ values: some CommandFields) throws {
        let hold = try values.hold()
        let by = try values.decode(Int64.self, forKey: .by)
        guard by != 0 else { throw values.invalid(.by, "must not be 0, as its sign says which way the hold goes") }
        let (min, max) = try values.limits()
        let window = try values.window(by: by, max: max)
        let releaseIn = try values.decodeIfPresent(Int64.self, forKey: .releaseIn)
        if let releaseIn, !Ledger.Limit.releaseIn.contains(releaseIn) {
            throw values.invalid(
                .releaseIn, "must be 1 to \(Ledger.Limit.releaseIn.upperBound) seconds, not \(releaseIn)")
        }
        self.init(
            hold: hold, by: by, min: min, max: max, expiresIn: window?.expiresIn, per: window?.per,
            releaseIn: releaseIn, note: try values.note())
    }
}

extension Ledger.Settle {
    /// Refuses values beyond ``Ledger/Limit``.
    public init(from decoder: any Decoder) throws { try self.init(decoder.container(keyedBy: Member.self)) }

    init(_ values: some CommandFields) throws {
        self.init(
            hold: try values.hold(), by: try values.decode(Int64.self, forKey: .by), note: try values.note(),
            also: try values.changes())
        strict = try values.decodeIfPresent(Bool.self, forKey: .strict)
    }
}

extension Ledger.Release {
    /// Refuses a name that no hold can have.
    public init(from decoder: any Decoder) throws { try self.init(decoder.container(keyedBy: Member.self)) }

    init(_ values: some CommandFields) throws { self.init(hold: try values.hold()) }
}

extension Ledger.Change {
    /// Refuses an invalid id or name, and a hold for a counter.
    public init(from decoder: any Decoder) throws {
        let values = try decoder.container(keyedBy: Member.self)
        self.init(
            kind: try values.decodeIfPresent(Kind.self, forKey: .kind), id: try values.decode(String.self, forKey: .id),
            by: try values.decode(Int64.self, forKey: .by), hold: try values.decodeIfPresent(String.self, forKey: .hold)
        )
        do throws(Failure) { _ = try EntityID(id) } catch { throw values.invalid(.id, error.message) }
        guard let hold else { return }
        guard kind != .counter else { throw values.invalid(.hold, "a counter has no holds") }
        try values.checkName(hold)
    }
}

extension CommandFields {
    fileprivate func invalid(_ member: Member, _ reason: String) -> DecodingError {
        .dataCorrupted(DecodingError.Context(codingPath: codingPath + [member], debugDescription: reason))
    }

    fileprivate func limits() throws -> (min: Int64?, max: Int64?) {
        let min = try decodeIfPresent(Int64.self, forKey: .min)
        let max = try decodeIfPresent(Int64.self, forKey: .max)
        if let min, let max, min > max { throw invalid(.min, "\(min) is above `max`, \(max)") }
        return (min, max)
    }

    /// Only a limit has a window, so that nobody takes it for credits that expire.
    fileprivate func window(by amount: Int64, max: Int64?) throws -> LimitWindow? {
        let window = try LimitWindow(
            expiresIn: decodeIfPresent(Int64.self, forKey: .expiresIn),
            per: decodeIfPresent(LimitWindow.Period.self, forKey: .per))
        guard let window else { return nil }
        if let flaw = window.flaw { throw invalid(.expiresIn, flaw) }
        guard amount > 0, max != nil else {
            throw invalid(
                window.per == nil ? .expiresIn : .per,
                "needs a positive amount and a `max`, because the balance returns to 0 at the end of a window")
        }
        return window
    }

    fileprivate func hold() throws -> String {
        let name = try decode(String.self, forKey: .hold)
        try checkName(name)
        return name
    }

    /// Only ASCII, as Swift calls some different texts equal, which would merge their holds.
    fileprivate func checkName(_ name: String) throws {
        guard Ledger.Limit.holdName.contains(name.utf8.count), name.utf8.allSatisfy({ (0x21...0x7E).contains($0) })
        else {
            throw invalid(
                .hold, "must be 1 to \(Ledger.Limit.holdName.upperBound) visible ASCII characters, without spaces")
        }
    }

    fileprivate func note() throws -> String? {
        let note = try decodeIfPresent(String.self, forKey: .note)
        if let bytes = note?.utf8.count, bytes > Ledger.Limit.noteBytes {
            throw invalid(.note, "has \(bytes) bytes, and at most \(Ledger.Limit.noteBytes) are allowed")
        }
        return note
    }

    fileprivate func changes() throws -> [Ledger.Change]? {
        let changes = try decodeIfPresent([Ledger.Change].self, forKey: .also)
        if let count = changes?.count, count > Ledger.Limit.changes {
            throw invalid(.also, "has \(count) changes, and at most \(Ledger.Limit.changes) are allowed")
        }
        return changes
    }
}
