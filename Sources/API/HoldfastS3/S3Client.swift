import AsyncHTTPClient
import Foundation
import HoldfastArchive
import HoldfastOperations
import HoldfastProcesses
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL
import Synchronization

/// Sends signed requests to one bucket, and repeats what fails for a passing reason.
final class S3Client: Sendable {
    /// How long the client waits.
    struct Patience {
        /// For a connection, and for the next bytes in either direction. So large objects take as long as they need.
        var silence = Duration.seconds(10)
        /// The longest pause before each further attempt. Its second half is random, so that clients spread out.
        var pauses: [Duration] = [.milliseconds(200), .milliseconds(800), .seconds(3)]
        /// No attempt begins later than this after the first failure.
        var retries = Duration.seconds(10)
    }

    let bucket: Bucket
    /// Until the server has refused one.
    let hasConditionalPuts = Atomic(true)
    private let credentials: CredentialSource
    private let patience: Patience
    private let http: HTTPClient
    private let authorities: String?
    /// Trusts the certificates that `authorities` had when it was last read.
    private let tls: Mutex<TLSConfiguration?>

    /// - Parameter authorities: a file of certificates to trust in place of the system's.
    init(_ bucket: Bucket, _ credentials: CredentialSource, authorities: String?, _ patience: Patience)
        throws(OperationFailure)
    {
        self.bucket = bucket
        self.credentials = credentials
        self.patience = patience
        var configuration = HTTPClient.Configuration()
        // A redirect would take the session token to another host.
        configuration.redirectConfiguration = .disallow
        configuration.connectionPool.retryConnectionEstablishment = false
        let silence = TimeAmount(patience.silence)
        configuration.timeout = .init(connect: silence, read: silence, write: silence)
        let trusting = authorities.flatMap(Self.trusting)
        if let authorities, trusting == nil {
            throw .usage("AWS_CA_BUNDLE must be the path of a file with certificates in PEM, and \(authorities) is not")
        }
        self.authorities = authorities
        tls = Mutex(trusting)
        http = HTTPClient(eventLoopGroupProvider: .singleton, configuration: configuration)
    }

    deinit { http.shutdown { _ in } }

    private static func trusting(_ file: String) -> TLSConfiguration? {
        guard let certificates = try? NIOSSLCertificate.fromPEMFile(file), !certificates.isEmpty else { return nil }
        var configuration = TLSConfiguration.makeClientConfiguration()
        configuration.trustRoots = .certificates(certificates)
        return configuration
    }

    /// Repeats `attempt` while the network or the server fails. An `OperationFailure` ends it at once.
    /// - Parameter action: for messages, such as `write s3://BUCKET/KEY`.
    func retrying<Value>(to action: String, _ attempt: () async throws -> Value) async throws(OperationFailure) -> Value
    {
        var pauses = patience.pauses[...]
        var end: ContinuousClock.Instant?
        while true {
            do { return try await attempt() } catch {
                if let failure = error as? OperationFailure { throw failure }
                // The server may have a certificate of a new CA, which the file has by now.
                if error is NIOSSLError, let renewed = authorities.flatMap(Self.trusting) {
                    tls.withLock { $0 = renewed }
                }
                let refusal = error as? Refusal
                let last = end ?? .now + patience.retries
                end = last
                if refusal?.isPassing ?? true, let longest = pauses.popFirst() {
                    let pause = max(longest * Double.random(in: 0.5...1), refusal?.retryAfter ?? .zero)
                    if .now + pause < last, (try? await Task.sleep(for: pause)) != nil { continue }
                }
                if refusal?.isAboutKeys == true { await credentials.forget() }
                throw refusal?.failure(to: action, in: bucket, credentials: credentials.name)
                    ?? .storeUnavailable("cannot \(action): \(explanation(of: error))")
            }
        }
    }

    /// One attempt to put or delete. S3 can report an error within an answer that began as a success.
    func change(_ method: HTTPMethod, _ key: String, headers: [String: String] = [:], upload: Upload? = nil)
        async throws
    {
        let answer = try await send(method, key, headers: headers, upload: upload).xml()
        guard answer.text.contains("<Error") else { return }
        throw Refusal(status: 200, code: answer["Code"].map { String($0.filter(\.isLetter).prefix(64)) })
    }

    /// One attempt.
    /// - Parameter key: nil for the bucket itself.
    /// - Returns: the body of a successful answer.
    /// - Throws: `Refusal` for any other answer.
    func send(
        _ method: HTTPMethod, _ key: String?, query: [String: String] = [:], headers: [String: String] = [:],
        upload: Upload? = nil
    ) async throws -> HTTPClientResponse.Body {
        let keys = try await credentials.current()
        var headers = headers
        headers["content-md5"] = upload?.md5
        let hash = upload?.hash ?? Signature.emptyBodyHash
        let signature = Signature(
            method: method.rawValue, path: bucket.path(of: key), query: query,
            headers: headers.merging(["host": bucket.host, "x-amz-content-sha256": hash]) { $1 }, bodyHash: hash,
            region: bucket.region)
        let target = signature.path + (query.isEmpty ? "" : "?" + signature.queryText)
        var request = HTTPClientRequest(url: "\(bucket.scheme)://\(bucket.host)\(target)")
        request.method = method
        request.headers = HTTPHeaders(signature.signedHeaders(with: keys, at: Date()).map { ($0.key, $0.value) })
        request.body = upload?.body
        request.tlsConfiguration = tls.withLock { $0 }
        let response = try await http.execute(request, deadline: .distantFuture)
        if (200..<300).contains(response.status.code) { return response.body }

        let answer = (try? await response.body.xml()) ?? XMLText(text: "")
        func shown(_ text: String?) -> String? {
            text.map { String(keys.hidden(in: $0).filter { $0 >= " " && !$0.isNewline }.prefix(200)) }
        }
        throw Refusal(
            status: Int(response.status.code), code: shown(answer["Code"]), message: shown(answer["Message"]),
            region: (300...400).contains(response.status.code)
                ? shown(response.headers.first(name: "x-amz-bucket-region") ?? answer["Region"]) : nil,
            retryAfter: response.headers.first(name: "retry-after").flatMap { UInt16($0) }.map { .seconds($0) })
    }

    private func explanation(of error: any Error) -> String {
        if Task.isCancelled { return "it was interrupted." }
        let check = "Check that the server runs, and --s3-endpoint."
        let timeouts: [HTTPClientError] = [.connectTimeout, .tlsHandshakeTimeout, .readTimeout, .writeTimeout]
        switch error {
        case let error as HTTPClientError where timeouts.contains(error):
            return "\(bucket.host) was silent for \(patience.silence.components.seconds) s. \(check)"
        case NIOSSLError.handshakeFailed, is NIOSSLExtraError:
            return "\(bucket.host) has no trusted certificate for that name, or does not speak TLS. If it has a CA of "
                + "its own, set AWS_CA_BUNDLE."
        case is MalformedList:
            return "\(bucket.host) did not respond with a complete list. Check --s3-endpoint and --s3-path-style."
        case let error as NIOConnectionError where error.connectionErrors.isEmpty:
            let hint = bucket.host.hasPrefix(bucket.name + ".") ? " The server may need --s3-path-style." : ""
            return "the name \(error.host) cannot be resolved. Check --s3-endpoint and --s3-region.\(hint)"
        default:
            return "the connection to \(bucket.host) failed (\(Self.reason(error))). \(check)"
        }
    }

    private static func reason(_ error: any Error) -> String {
        switch error {
        case let error as IOError: errorText(error.errnoCode)
        case let error as NIOConnectionError:
            error.connectionErrors.prefix(1).map { reason($0.error) }.joined()
        case is HTTPParserError: "the response is cut short, or is not HTTP"
        case let error as HTTPClientError where error == .remoteConnectionClosed: "the server closed it"
        default: "\(error)"
        }
    }
}

/// The answer to a list is cut short, or its pages do not end.
struct MalformedList: Error {}

extension HTTPClientResponse.Body {
    /// A page of 1,000 keys of the greatest length has less than 8 MiB.
    func xml() async throws -> XMLText { XMLText(text: String(buffer: try await collect(upTo: 8 << 20))[...]) }
}
