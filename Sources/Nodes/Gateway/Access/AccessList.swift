internal import Foundation
internal import HTTPTypes
internal import HoldfastJSON
internal import HoldfastNode
internal import Logging
internal import Synchronization

/// The tokens of a file, which is read again when it changes.
final class AccessList: Sendable {
    private struct State {
        /// By digest. The time of a look-up may tell something about a digest, but no token can be found from that.
        var callers: [SHA256.Digest: AccessCaller]
        /// The contents from which `callers` came.
        var bytes: [UInt8]
        /// Why the file could not be used when it was last read.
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
        let bytes = try Self.read(file)
        state = Mutex(State(callers: try Self.callers(bytes, file), bytes: bytes))
    }

    /// Reads the file again. If it cannot be used, the previous tokens stay, and the node reports a problem.
    func reload() {
        // A pipe can only be read once.
        guard !isStream else { return }
        do throws(NodeError) {
            let bytes = try Self.read(file)
            if state.withLock({ $0.bytes != bytes }) {
                let callers = try Self.callers(bytes, file)
                state.withLock { state in
                    state.callers = callers
                    state.bytes = bytes
                }
                logger.info("the tokens have been reloaded", metadata: ["tokens": "\(callers.count)"])
            }
            _ = replaceError(with: nil)
        } catch {
            if replaceError(with: error.description) != error.description {
                logger.error("the new tokens cannot be used; the old ones stay", metadata: ["error": "\(error)"])
            }
        }
    }

    /// Nil withdraws the report, for when no more requests are admitted.
    func reportErrors(to node: Node?) {
        state.withLock { state in
            state.node?.report(tokensFile: file, error: nil)
            state.node = node
            node?.report(tokensFile: file, error: state.error)
        }
    }

    /// - Returns: the previous error.
    private func replaceError(with error: String?) -> String? {
        state.withLock { state in
            state.node?.report(tokensFile: file, error: error)
            return exchange(&state.error, with: error)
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

    private static func callers(_ bytes: [UInt8], _ file: String) throws(NodeError) -> [SHA256.Digest: AccessCaller] {
        do throws(JSONError) {
            let callers: [AccessCaller] = try AccessTokens(json: bytes).tokens.compactMap { token in
                // The name is stored with each command, where its length is limited. A name written by hand may be
                // longer.
                let name = String(decoding: token.name.utf8.prefix(AccessTokens.nameBytes.upperBound), as: UTF8.self)
                return token.digest.map {
                    AccessCaller(digest: $0, role: token.role, name: name, limits: token.limits ?? AccessLimits())
                }
            }
            return Dictionary(callers.map { ($0.digest, $0) }) { $1 }
        } catch {
            throw NodeError(.configuration, "the file of tokens \(file) cannot be used: \(error)")
        }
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
        guard let found = state.withLock({ $0.callers[digest] }) else {
            throw .unauthorized("the token is not known here, or not any more", problem: "invalid_token")
        }
        try found.require(role)
        return found
    }

    /// Whether a caller's token is unchanged since it was admitted. For long requests and streams.
    func knows(_ caller: AccessCaller) -> Bool {
        let known = state.withLock { $0.callers[caller.digest] }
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
