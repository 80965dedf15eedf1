internal import Foundation
internal import HTTPTypes
internal import HoldfastJSON
internal import HoldfastNode
internal import Logging
internal import Synchronization

/// The tokens of a file, which is read again when it changes.
final class AccessList: Sendable {
    /// What a usable file contains.
    private struct Contents {
        var bytes: [UInt8]
        /// By digest. The time of a look-up may tell something about a digest, but no token can be found from that.
        var callers: [SHA256.Digest: AccessCaller] = [:]
        /// Names a token that is refused, and says why; nil if there is none.
        var refusal: String?
    }

    private struct State {
        var contents: Contents
        /// What was wrong with the file when it was last read, as `Node.report` takes it.
        var error: String?
        /// Reports `error` to the cluster.
        weak var node: Node?
    }

    private let file: String
    private let isStream: Bool
    private let logger: Logger
    private let state: Mutex<State>

    /// - Throws: `.configuration` if the file is invalid.
    init(file: String, logger: Logger) throws(NodeError) {
        self.file = file
        self.logger = logger
        isStream = FileKind.isStream(file)
        state = Mutex(State(contents: try Self.contents(try Self.read(file), file, logger)))
        reportRefusal()
    }

    /// Reads the file again. If it cannot be used, the previous tokens stay, and the node reports a problem.
    func reload() {
        // A pipe can only be read once.
        guard !isStream else { return }
        do throws(NodeError) {
            let bytes = try Self.read(file)
            if state.withLock({ $0.contents.bytes != bytes }) {
                let contents = try Self.contents(bytes, file, logger)
                state.withLock { $0.contents = contents }
                logger.info("the tokens have been reloaded", metadata: ["tokens": "\(contents.callers.count)"])
            }
            reportRefusal()
        } catch {
            if replaceError(with: "keeps its previous tokens: \(error)") {
                logger.error("the new tokens cannot be used; the old ones stay", metadata: ["error": "\(error)"])
            }
        }
    }

    private func reportRefusal() {
        let refusal = state.withLock { $0.contents.refusal }
        guard replaceError(with: refusal.map { "refuses \($0)" }), let refusal else { return }
        logger.error("a token is refused", metadata: ["error": "\(refusal)"])
    }

    /// Nil withdraws the report, for when no more requests are admitted.
    func reportErrors(to node: Node?) {
        state.withLock { state in
            state.node?.report(tokensFile: file, error: nil)
            state.node = node
            node?.report(tokensFile: file, error: state.error)
        }
    }

    /// - Returns: whether it differs from the previous error.
    private func replaceError(with error: String?) -> Bool {
        state.withLock { state in
            state.node?.report(tokensFile: file, error: error)
            return exchange(&state.error, with: error) != error
        }
    }

    private static func read(_ file: String) throws(NodeError) -> [UInt8] {
        // Reads to the end, as a pipe has no size.
        guard let handle = FileHandle(forReadingAtPath: file) else {
            throw NodeError(.configuration, AccessTokens.whyUnreadable(file))
        }
        var bytes: [UInt8] = []
        while true {
            let part: Data?
            do { part = try handle.read(upToCount: 64 << 10) } catch {
                throw NodeError(.configuration, "the file of tokens \(file) cannot be read: \(error)")
            }
            guard let part, !part.isEmpty else { return bytes }
            bytes += part
            guard bytes.count <= AccessTokens.fileBytesMax else {
                throw NodeError(
                    .configuration,
                    "the file of tokens \(file) cannot be used: it has more than \(AccessTokens.fileBytesMax) bytes")
            }
        }
    }

    /// A token with a flaw is left out. Refusing the whole file would keep revoked tokens valid, or stop a start.
    private static func contents(_ bytes: [UInt8], _ file: String, _ logger: Logger) throws(NodeError) -> Contents {
        let tokens: [AccessTokens.Token]
        do throws(JSONError) { tokens = try AccessTokens(json: bytes).tokens } catch {
            throw NodeError(.configuration, "the file of tokens \(file) cannot be used: \(error)")
        }
        var contents = Contents(bytes: bytes)
        for token in tokens {
            // The name is stored with each command, where its length is limited. A name written by hand may be longer.
            let name = String(decoding: token.name.utf8.prefix(AccessTokens.nameBytes.upperBound), as: UTF8.self)
            if let flaw = token.flaw {
                contents.refusal = contents.refusal ?? "the token “\(name)” of \(file), because \(flaw)"
            } else if let digest = token.digest {
                contents.callers[digest] = AccessCaller(
                    digest: digest, role: token.role, name: name, limits: token.limits ?? AccessLimits())
            }
        }
        let ignored = Set(tokens.filter { $0.flaw == nil }.flatMap(\.ignoredKeys)).sorted()
        if !ignored.isEmpty {
            logger.warning(
                "tokens have unknown keys, which do not restrict them. Put a restriction into `limits`",
                metadata: ["keys": "\(ignored.prefix(10).joined(separator: ", "))", "path": "\(file)"])
        }
        return contents
    }

    // MARK: Requests

    /// - Throws: 401 without a known token, 403 if its role is not sufficient.
    func admit(_ authorization: Bytes?, for role: AccessRole) throws(GatewayError) -> AccessCaller {
        guard let authorization else {
            throw .unauthorized(
                "a token is needed: send Authorization: Bearer TOKEN; the command `token create` makes one",
                problem: nil)
        }
        let scheme = authorization.prefix { $0 != UInt8(ascii: " ") }
        let token = authorization[scheme.endIndex...].trimmed
        guard scheme.equalsIgnoringCase("bearer".utf8), !token.isEmpty else {
            throw .unauthorized("the Authorization is not of the form Bearer TOKEN", problem: nil)
        }
        let digest = SHA256.hash(token)
        guard let found = state.withLock({ $0.contents.callers[digest] }) else {
            throw .unauthorized("the token is not known here, or not any more", problem: "invalid_token")
        }
        try found.require(role)
        return found
    }

    /// Whether a caller's token is unchanged since it was admitted. For long requests and streams.
    func knows(_ caller: AccessCaller) -> Bool {
        let known = state.withLock { $0.contents.callers[caller.digest] }
        return known === caller || known?.hasSameRights(as: caller) == true
    }
}

/// The token that an HTTP request came with.
final class AccessCaller: Sendable {
    /// The token's digest.
    let digest: SHA256.Digest
    let role: AccessRole
    let name: String
    let limits: AccessLimits

    init(digest: SHA256.Digest, role: AccessRole, name: String, limits: AccessLimits) {
        self.digest = digest
        self.role = role
        self.name = name
        self.limits = limits
    }

    func hasSameRights(as other: AccessCaller) -> Bool {
        role == other.role && name == other.name && limits == other.limits
    }

    func require(_ needed: AccessRole) throws(GatewayError) {
        guard role < needed else { return }
        throw .forbidden("the token has the role \(role.rawValue), and this takes \(needed.rawValue)", needed: needed)
    }
}

extension AccessTokens {
    /// The message for a file of tokens that could not be opened.
    package static func whyUnreadable(_ file: String) -> String {
        let isDenied = access(file, R_OK) != 0 && errno == EACCES
        return "the file of tokens \(file) cannot be read"
            + (isDenied
                ? ": user \(geteuid()) has no permission. Give that user the file, or run this as the user who owns it"
                : "; `holdfast token create` makes one")
    }
}

/// The challenges follow RFC 6750 §3.
extension GatewayError {
    static func unauthorized(_ message: String, problem: String?) -> GatewayError {
        let challenge = #"Bearer realm="holdfast""# + (problem.map { #", error="\#($0)""# } ?? "")
        return GatewayError(.unauthorized, "unauthorized", message, fields: [.wwwAuthenticate: challenge])
    }

    static func forbidden(_ message: String, needed role: AccessRole? = nil) -> GatewayError {
        let challenge =
            #"Bearer realm="holdfast", error="insufficient_scope""# + (role.map { #", scope="\#($0.rawValue)""# } ?? "")
        return GatewayError(.forbidden, "forbidden", message, fields: [.wwwAuthenticate: challenge])
    }
}

/// The kind of file at a path, after following links.
package enum FileKind {
    /// Whether the path is a pipe, device or socket. Those can only be read once, and must not be replaced by a file.
    package static func isStream(_ path: String) -> Bool {
        var status = stat()
        guard stat(path, &status) == 0 else { return false }
        return status.st_mode & S_IFMT != S_IFREG && status.st_mode & S_IFMT != S_IFDIR
    }
}
