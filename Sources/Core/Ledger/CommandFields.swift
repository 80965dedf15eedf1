import HoldfastEntities
import HoldfastJSON

/// The name of a field of a command.
enum Member: CodingKey { case hold, by, min, max, expiresIn, per, releaseIn, note, also, strict, kind, id }

/// The part of a keyed container that commands need, so that `Codable` and `DirectJSON` share their validation.
protocol CommandFields {
    var codingPath: [any CodingKey] { get }
    func decode(_ type: Int64.Type, forKey key: Member) throws -> Int64
    func decode(_ type: String.Type, forKey key: Member) throws -> String
    func decodeIfPresent(_ type: Int64.Type, forKey key: Member) throws -> Int64?
    func decodeIfPresent(_ type: String.Type, forKey key: Member) throws -> String?
    func decodeIfPresent(_ type: Bool.Type, forKey key: Member) throws -> Bool?
    func decodeIfPresent(_ type: [Ledger.Change].Type, forKey key: Member) throws -> [Ledger.Change]?
    func decodeIfPresent(_ type: LimitWindow.Period.Type, forKey key: Member) throws -> LimitWindow.Period?
}

extension KeyedDecodingContainer: CommandFields where K == Member {}

extension JSONReader: CommandFields {
    /// Empty, as a command is the whole payload.
    var codingPath: [any CodingKey] { [] }

    func decode(_: Int64.Type, forKey key: Member) throws -> Int64 { try member(key.stringValue).int64() }
    func decode(_: String.Type, forKey key: Member) throws -> String { try member(key.stringValue).string() }

    func decodeIfPresent(_: Int64.Type, forKey key: Member) throws -> Int64? {
        try optionalMember(key.stringValue)?.int64()
    }

    func decodeIfPresent(_: String.Type, forKey key: Member) throws -> String? {
        try optionalMember(key.stringValue)?.string()
    }

    func decodeIfPresent(_: Bool.Type, forKey key: Member) throws -> Bool? {
        try optionalMember(key.stringValue)?.bool()
    }

    func decodeIfPresent(_: [Ledger.Change].Type, forKey key: Member) throws -> [Ledger.Change]? {
        try optionalMember(key.stringValue)?.value([Ledger.Change].self)
    }

    func decodeIfPresent(_: LimitWindow.Period.Type, forKey key: Member) throws -> LimitWindow.Period? {
        try optionalMember(key.stringValue)?.value(LimitWindow.Period.self)
    }
}
