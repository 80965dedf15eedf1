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
        let secret = Self.prefix + (0..<4).map { _ in hexadecimal(generator.next()) }.joined()
        let digest = secret.withBytes(SHA256.hash).bytes
        tokens.append(
            Token(
                name: name, role: role, limits: limits.isEmpty ? nil : limits,
                sha256: hexadecimal(bytes: digest), created: created))
        return secret
    }

    /// - Returns: whether the token existed.
    package mutating func revoke(name: String) -> Bool {
        let count = tokens.count
        tokens.removeAll { $0.name == name }
        return tokens.count < count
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

    /// The keys that have no effect. Unless `flaw` takes one for a restriction, they are only reported.
    package var ignoredKeys: [String] { unknown.keys.sorted() }

    /// Why no request is admitted with this token; nil if it is valid. A leading `_` comments a key out.
    package var flaw: String? {
        for key in ignoredKeys where !key.hasPrefix("_") {
            if limits == nil, unknown[key]?.object != nil, NearestName.misspelt(as: key, among: ["limits"]) != nil {
                return "its key “\(key)” is not known: did you mean “limits”?"
            }
            // The options of `token create` have the names in the singular.
            let names = AccessLimits.names + ["kind", "command", "prefix", "tag"]
            if names.map(NearestName.folded).contains(NearestName.folded(key)) {
                return "its key “\(key)” restricts nothing in that place: move it into “limits”"
            }
        }
        return nil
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
