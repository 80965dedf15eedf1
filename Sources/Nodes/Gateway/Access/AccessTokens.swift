internal import HoldfastEntities
package import HoldfastJSON
internal import HoldfastPrimitives
internal import HoldfastShards

/// A gateway's file of tokens: names, roles and hashes, from which the tokens cannot be recovered.
///
/// ```json
/// {"tokens": [{"name": "shop", "role": "write", "limits": {"kinds": ["order"]}, "sha256": "…64 hex digits…", "created": "2026-03-01T12:00:00Z"}]}
/// ```
///
/// A token is 256 random bits, so a plain SHA-256 is safe. A slow hash, as passwords need, would only slow down every
/// request.
package struct AccessTokens: Codable, Hashable, Sendable {
    package private(set) var tokens: [Token] = []

    package struct Token: Codable, Hashable, Sendable {
        package var name: String
        package var role: AccessRole
        /// Nil for everything that the role allows.
        package var limits: AccessLimits?
        /// The SHA-256 of the token's text, in hexadecimal.
        package var sha256: String
        /// ISO 8601.
        package var created: String
        /// The fields with other keys. They are written back as they are, because dropping a misspelt `limits` would
        /// make the token valid without its limits.
        fileprivate var unknown: [String: JSONValue] = [:]
    }

    package static let nameBytes = 1...64
    /// Larger files are refused.
    package static let fileBytesMax = 16 << 20
    private static let prefix = "hf_"

    package init() {}

    /// - Throws: if the JSON has another form, a name occurs twice or a hash is invalid.
    package init(json: [UInt8]) throws(JSONError) {
        self = try JSON.decode(AccessTokens.self, from: json)
        var names: Set<String> = []
        for (index, token) in tokens.enumerated() {
            guard names.insert(token.name).inserted else {
                throw JSONError(.invalidValue, "the name “\(token.name)” is given twice", path: "tokens[\(index)].name")
            }
            guard token.digest != nil else {
                throw JSONError(
                    .invalidValue, "it must be the 64 hexadecimal digits of a SHA-256", path: "tokens[\(index)].sha256")
            }
        }
    }

    /// Adds a new random token.
    ///
    /// - Parameters:
    ///   - limits: restricts the token beyond its role.
    ///   - created: ISO 8601.
    /// - Returns: the token, which is stored nowhere; nil if the name is taken.
    package mutating func create(name: String, role: AccessRole, limits: AccessLimits = AccessLimits(), created: String)
        -> String?
    {
        guard !tokens.contains(where: { $0.name == name }) else { return nil }
        var generator = SystemRandomNumberGenerator()
        let secret = Self.prefix + (0..<4).map { _ in Self.hex(generator.next()) }.joined()
        let digest = secret.withBytes(SHA256.hash).bytes
        tokens.append(
            Token(
                name: name, role: role, limits: limits.isEmpty ? nil : limits,
                sha256: digest.map { Self.hex($0) }.joined(), created: created))
        return secret
    }

    /// - Returns: whether the token existed.
    package mutating func revoke(name: String) -> Bool {
        let count = tokens.count
        tokens.removeAll { $0.name == name }
        return tokens.count < count
    }

    // MARK: Hashes

    private static func hex(_ number: some FixedWidthInteger & UnsignedInteger) -> String {
        let digits = String(number, radix: 16)
        return String(repeating: "0", count: number.bitWidth / 4 - digits.count) + digits
    }
}

extension AccessTokens.Token {
    private struct Key: CodingKey {
        let stringValue: String
        var intValue: Int? { nil }

        init(_ name: String) { stringValue = name }
        init(stringValue: String) { self.init(stringValue) }
        init?(intValue: Int) { nil }
    }

    private static let keys = ["name", "role", "limits", "sha256", "created"]

    package init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: Key.self)
        name = try fields.decode(String.self, forKey: Key("name"))
        role = try fields.decode(AccessRole.self, forKey: Key("role"))
        limits = try fields.decodeIfPresent(AccessLimits.self, forKey: Key("limits"))
        sha256 = try fields.decode(String.self, forKey: Key("sha256"))
        created = try fields.decode(String.self, forKey: Key("created"))
        for key in fields.allKeys where !Self.keys.contains(key.stringValue) {
            // A note with a number that is out of range must not make the whole file unusable.
            unknown[key.stringValue] = (try? fields.decode(JSONValue.self, forKey: key)) ?? .object([:])
        }
    }

    package func encode(to encoder: any Encoder) throws {
        var fields = encoder.container(keyedBy: Key.self)
        try fields.encode(name, forKey: Key("name"))
        try fields.encode(role, forKey: Key("role"))
        try fields.encodeIfPresent(limits, forKey: Key("limits"))
        try fields.encode(sha256, forKey: Key("sha256"))
        try fields.encode(created, forKey: Key("created"))
        for (key, value) in unknown.sorted(by: { $0.key < $1.key }) { try fields.encode(value, forKey: Key(key)) }
    }

    /// The keys that have no effect. Each may be a note, or a restriction in the wrong place, so they are only reported.
    package var ignoredKeys: [String] { unknown.keys.sorted() }

    /// Why no request is admitted with this token; nil if it is valid. A leading `_` comments a key out.
    package var flaw: String? {
        let misspelt = ignoredKeys.first { key in
            unknown[key]?.object != nil && !key.hasPrefix("_")
                && NearestName.misspelt(as: key, among: ["limits"]) != nil
        }
        guard limits == nil, let misspelt else { return nil }
        return "its key “\(misspelt)” is not known: did you mean “limits”?"
    }

    /// Nil if the text is not a digest.
    var digest: SHA256.Digest? {
        let digits = sha256.utf8.compactMap(\.hexDigit)
        guard sha256.utf8.count == 64, digits.count == 64 else { return nil }
        var digest = SHA256.Digest()
        for (position, digit) in digits.enumerated() {
            digest[position / 8] = digest[position / 8] << 4 | UInt32(digit)
        }
        return digest
    }
}

/// What a token allows. Each role includes the ones before it.
package enum AccessRole: String, Codable, Hashable, Sendable, CaseIterable, Comparable {
    /// Reads states, events, the cluster's status and metrics.
    case read
    /// Also sends commands to entities.
    case write
    /// Also changes the cluster.
    case operate

    package static func < (left: AccessRole, right: AccessRole) -> Bool { left.rank < right.rank }

    private var rank: Int {
        switch self {
        case .read: 0
        case .write: 1
        case .operate: 2
        }
    }
}

/// Limits a token beyond its role. Nil means no limit.
package struct AccessLimits: Codable, Hashable, Sendable {
    package var kinds: [String]?
    /// The commands it may send. Does not limit queries, states and events.
    package var commands: [String]?
    /// The prefixes that entity ids must have.
    package var prefixes: [String]?
    /// The tags, one of which entity ids must have.
    package var tags: [String]?
    /// The prefixes of the ledgers that may get negative amounts. With only `addTo`, none may.
    package var subtractFrom: [String]?
    /// The same for positive amounts.
    package var addTo: [String]?

    package init(
        kinds: [String]? = nil, commands: [String]? = nil, prefixes: [String]? = nil, tags: [String]? = nil,
        subtractFrom: [String]? = nil, addTo: [String]? = nil
    ) {
        self.kinds = kinds
        self.commands = commands
        self.prefixes = prefixes
        self.tags = tags
        self.subtractFrom = subtractFrom
        self.addTo = addTo
    }

    /// Throws for unknown members: ignoring a misspelt limit would allow everything.
    package init(from decoder: any Decoder) throws {
        for (name, values) in try decoder.singleValueContainer().decode([String: [String]].self) {
            switch name {
            case "kinds": kinds = values
            case "commands": commands = values
            case "prefixes": prefixes = values
            case "tags":
                if let other = values.first(where: { !Sharding.isTag($0) }) {
                    throw DecodingError.dataCorrupted(
                        DecodingError.Context(
                            codingPath: decoder.codingPath,
                            debugDescription: "“\(other)” is not a tag: \(Sharding.tagRule)"))
                }
                tags = values
            case "subtractFrom": subtractFrom = values
            case "addTo": addTo = values
            default:
                throw DecodingError.dataCorrupted(
                    DecodingError.Context(
                        codingPath: decoder.codingPath,
                        debugDescription:
                            "the limit “\(name)” is not known; there is kinds, commands, prefixes, tags, subtractFrom, addTo"
                    )
                )
            }
        }
    }

    package var isEmpty: Bool { self == AccessLimits() }

    /// Throws if the token does not allow the request. Lists that span several kinds or entities use `allows` to leave
    /// out single items.
    func check(kind: String?, id: [UInt8]?, name: String, _ scope: HTTPOperation.Scope) throws(GatewayError) {
        guard !isEmpty else { return }
        guard scope != .cluster else { throw Self.outside("some entities, and this is about the whole cluster") }
        if let kind { try check(kind: kind) }
        if let id, !allows(id) { throw Self.outside(ids) }
        // An erasure would set a debt or a used quota to 0.
        if limitsSigns, scope == .erasure { throw Self.outside("some amounts, and does not erase entities") }
        if let commands, scope == .erasure || scope == .command && !commands.contains(name) {
            throw Self.outside(
                "the commands \(commands.joined(separator: ", "))"
                    + (scope == .erasure ? ", and does not erase entities" : ""))
        }
    }

    private var limitsSigns: Bool { subtractFrom != nil || addTo != nil }

    /// Throws unless the token could change each of the command's targets directly.
    /// - Returns: whether the shard's owner must refuse the command if it has targets there, as they are not checked.
    func checkTargets(of name: String, _ payload: [UInt8], to id: [UInt8], _ kind: @autoclosure () -> KindNames.Names)
        throws -> Bool
    {
        guard !isEmpty else { return false }
        guard let command = kind().code?.command(named: name) as? any TargetedCommand.Type else { return true }
        let targets: [CommandTarget]
        do throws(Failure) {
            targets = try command.targets(of: String(decoding: id, as: UTF8.self), in: payload, named: name)
        } catch {
            // The cluster's kind may be an application's own, with the name of a built-in one.
            guard kind().isRunning else { return true }
            throw error
        }
        for target in targets {
            do throws(GatewayError) { try check(target) } catch {
                guard let member = target.member else { throw error }
                throw GatewayError.forbidden("\(error.message), and so does not allow \(member); nothing happened")
            }
        }
        return false
    }

    private func check(_ target: CommandTarget) throws(GatewayError) {
        let id = Array(target.id.utf8)
        let name = target.commands.first { commands?.contains($0) ?? true } ?? ""
        try check(kind: target.kind, id: id, name: name, .command)
        guard limitsSigns, let amount = target.amount, amount != 0 else { return }
        let allowed = (amount < 0 ? subtractFrom : addTo) ?? []
        guard !allowed.contains(where: { id.starts(with: $0.utf8) }) else { return }
        let ledgers = allowed.isEmpty ? "no ledger" : "only ledgers that begin with \(allowed.joined(separator: ", "))"
        throw .forbidden("the token may \(amount < 0 ? "subtract from" : "add to") \(ledgers)")
    }

    func check(kind: String) throws(GatewayError) {
        guard allows(kind: kind) else { throw Self.outside("the kinds \((kinds ?? []).joined(separator: ", "))") }
    }

    func allows(kind: String) -> Bool { kinds?.contains(kind) ?? true }

    var limitsIDs: Bool { prefixes != nil || tags != nil }

    func allows(_ id: some Collection<UInt8>) -> Bool {
        hasPrefix(id) && (tags == nil || Sharding.tag(of: Array(id)).map(hasTag) == true)
    }

    private func hasPrefix(_ id: some Collection<UInt8>) -> Bool {
        prefixes?.contains { id.starts(with: $0.utf8) } ?? true
    }

    /// Compares bytes, because Swift calls some different strings equal.
    private func hasTag(_ tag: some Collection<UInt8>) -> Bool { tags?.contains { $0.utf8.elementsEqual(tag) } ?? true }

    /// The tag to list entities by, if the client asks for `wanted`.
    /// - Throws: 403 if the token does not allow it, or if it allows several tags and the client has named none.
    func tag(within wanted: String?) throws(GatewayError) -> String? {
        guard let tags else { return wanted }
        if let wanted {
            guard hasTag(wanted.utf8) else { throw Self.outside(ids) }
            return wanted
        }
        guard tags.count == 1 else { throw Self.outside(ids + ": name one of them as the tag") }
        return tags[0]
    }

    /// The prefix to list entities by, if the client asks for `wanted`.
    /// - Throws: 403 if the token allows none of those ids, or if it allows several prefixes, as a list has only one.
    func prefix(within wanted: String) throws(GatewayError) -> String {
        guard let prefixes, !hasPrefix(wanted.utf8) else { return wanted }
        let inside = prefixes.filter { $0.utf8.starts(with: wanted.utf8) }
        guard inside.count == 1 else {
            throw Self.outside(ids + (inside.isEmpty ? "" : ": name one of them as the prefix"))
        }
        return inside[0]
    }

    private var ids: String {
        let conditions = [
            prefixes.map { "begin with \($0.joined(separator: ", "))" },
            tags.map { "have the tag \($0.joined(separator: " or "))" },
        ]
        return "ids that " + conditions.compactMap { $0 }.joined(separator: ", and ")
    }

    private static func outside(_ limits: String) -> GatewayError { .forbidden("the token is limited to \(limits)") }
}
