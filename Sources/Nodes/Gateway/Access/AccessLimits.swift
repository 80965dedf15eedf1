internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastShards

/// Limits a token beyond its role. Nil means no limit.
package struct AccessLimits: Codable, Hashable, Sendable {
    package var kinds: [String]?
    /// The commands it may send. Does not limit queries, states and events.
    package var commands: [String]?
    /// The prefixes that entity ids must have. Here and below, one that ends inside a tag allows only that tag.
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

    static let names = ["kinds", "commands", "prefixes", "tags", "subtractFrom", "addTo"]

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
                            "the limit “\(name)” is not known; there is \(Self.names.joined(separator: ", "))"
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
        guard !allowed.contains(where: { Self.prefix($0, covers: id) }) else { return }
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
        prefixes?.contains { Self.prefix($0, covers: id) } ?? true
    }

    private static func prefix(_ prefix: String, covers id: some Collection<UInt8>) -> Bool {
        guard id.starts(with: prefix.utf8) else { return false }
        guard let next = id.dropFirst(prefix.utf8.count).first, next != UInt8(ascii: ":") else { return true }
        return Sharding.lastTag(ofPrefix: prefix) == nil
    }

    /// The prefix and the tag to list entities by, if the client asks for these.
    /// - Throws: 403 if the token does not allow them.
    func selection(prefix wanted: String, tag: String?) throws(GatewayError) -> (prefix: String, tag: String?) {
        let prefix = try self.prefix(within: wanted)
        // Only if the prefix ends inside a tag can the token forbid an ID that continues it.
        guard !hasPrefix((prefix + "x").utf8), let only = Sharding.lastTag(ofPrefix: prefix) else {
            return (prefix, try self.tag(within: tag))
        }
        guard tag?.utf8.elementsEqual(only.utf8) ?? true else { throw Self.outside(ids) }
        return (prefix, try self.tag(within: only))
    }

    /// Compares bytes, because Swift calls some different strings equal.
    private func hasTag(_ tag: some Collection<UInt8>) -> Bool { tags?.contains { $0.utf8.elementsEqual(tag) } ?? true }

    /// The tag to list entities by, if the client asks for `wanted`.
    /// - Throws: 403 if the token does not allow it, or if it allows several tags and the client has named none.
    private func tag(within wanted: String?) throws(GatewayError) -> String? {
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
    private func prefix(within wanted: String) throws(GatewayError) -> String {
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
