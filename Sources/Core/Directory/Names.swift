import HoldfastPrimitives

/// The syntax of names.
package enum Names {
    /// Checks the name of an entity kind: a letter, then letters, digits, `.`, `_` or `-`.
    ///
    /// - Throws: `.malformedName`, with what is wrong.
    package static func checkKind(_ name: String) throws(DirectoryRefusal) {
        try check(name, what: "kind")
        guard let first = name.utf8.first, isLetter(first) else {
            throw DirectoryRefusal(.malformedName, "the kind '\(name)' does not begin with a letter")
        }
        guard name != "directory" else {
            throw DirectoryRefusal(.malformedName, "'directory' is the cluster's own; choose another name for the kind")
        }
    }

    /// Checks the name of a node: letters, digits, `.`, `_` or `-`, and not digits alone, which would read as an id.
    ///
    /// - Throws: `.malformedName`, with what is wrong.
    package static func checkNode(_ name: String) throws(DirectoryRefusal) {
        try check(name, what: "node")
        guard !name.utf8.allSatisfy(isDigit) else {
            throw DirectoryRefusal(.malformedName, "the node name '\(name)' is a number and would be read as a node id")
        }
    }

    /// - Throws: `.malformedName`, with what is wrong.
    package static func checkZone(_ name: String?, preferred: String? = nil) throws(DirectoryRefusal) {
        for case let name? in [name, preferred] { try check(name, what: "zone") }
        guard name == nil, let preferred else { return }
        throw DirectoryRefusal(
            .malformedName, "the zone '\(preferred)' is preferred, but this node has none; add --zone")
    }

    private static func check(_ name: String, what: String) throws(DirectoryRefusal) {
        guard Limits.nameBytes.contains(name.utf8.count) else {
            throw DirectoryRefusal(
                .malformedName,
                "a \(what) name has \(Limits.nameBytes.lowerBound) to \(Limits.nameBytes.upperBound) bytes, not \(name.utf8.count)"
            )
        }
        guard name.utf8.allSatisfy({ isLetter($0) || isDigit($0) || "._-".utf8.contains($0) }) else {
            throw DirectoryRefusal(
                .malformedName,
                "the \(what) name '\(name)' may have only letters a-z and A-Z, digits, '.', '_' and '-'")
        }
    }

    private static func isLetter(_ byte: UInt8) -> Bool {
        (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte) || (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains(byte)
    }

    fileprivate static func isDigit(_ byte: UInt8) -> Bool {
        (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte)
    }

}

/// Where a node listens: a host name or an IP address, and a port. Written `host:port`, an IPv6 address in brackets.
package struct NodeAddress: Hashable, Sendable, CustomStringConvertible {
    /// Without brackets.
    package private(set) var host: String
    /// 1…65535.
    package private(set) var port: Int

    /// Reads `host:port` or `[ipv6]:port`.
    ///
    /// - Throws: `.malformedAddress`, with what is wrong with `text`.
    package init(_ text: String) throws(DirectoryRefusal) {
        guard let colon = text.utf8.lastIndex(of: UInt8(ascii: ":")) else {
            throw .malformedAddress(text, "it has no port; write host:port")
        }
        var host = String(text[..<colon])
        let portText = String(text[text.index(after: colon)...])
        guard portText.utf8.allSatisfy(Names.isDigit), let port = Int(portText), (1...65_535).contains(port) else {
            throw .malformedAddress(text, "the port '\(portText)' is not a number from 1 to 65535")
        }
        if host.hasPrefix("[") || host.hasSuffix("]") {
            guard host.hasPrefix("["), host.hasSuffix("]"), host.utf8.count > 2 else {
                throw .malformedAddress(text, "its brackets do not match")
            }
            host = String(host.dropFirst().dropLast())
        } else if host.utf8.contains(UInt8(ascii: ":")) {
            throw .malformedAddress(text, "an IPv6 address stands in brackets: [::1]:7400")
        }
        try self.init(host: host, port: port)
    }

    /// - Throws: `.malformedAddress` for an empty host, one over 255 bytes or with white space or control characters,
    ///   or a port outside 1…65535.
    package init(host: String, port: Int) throws(DirectoryRefusal) {
        guard (1...255).contains(host.utf8.count) else {
            throw .malformedAddress("\(host):\(port)", "the host is empty or longer than 255 bytes")
        }
        guard host.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F && $0 != UInt8(ascii: "[") && $0 != UInt8(ascii: "]") })
        else {
            throw .malformedAddress("\(host):\(port)", "the host has a character that no host name has")
        }
        guard (1...65_535).contains(port) else {
            throw .malformedAddress("\(host):\(port)", "the port is not a number from 1 to 65535")
        }
        self.host = host
        self.port = port
    }

    package var description: String {
        host.utf8.contains(UInt8(ascii: ":")) ? "[\(host)]:\(port)" : "\(host):\(port)"
    }
}

extension NodeAddress: Codable {
    package init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        do {
            try self.init(container.decode(String.self))
        } catch let refusal as DirectoryRefusal {
            throw DecodingError.dataCorruptedError(in: container, debugDescription: refusal.message)
        }
    }

    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        try container.encode(description)
    }
}
