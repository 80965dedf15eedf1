import Foundation
import Holdfast
import TestSupport
import Testing

/// A directory of certificates from `openssl`, for the chains and keys that `holdfast certificates` does not make.
final class OpenSSLStage: Sendable {
    static let authority = "basicConstraints=critical,CA:TRUE\nkeyUsage=keyCertSign"
    static let node = "subjectAltName=IP:127.0.0.1\nextendedKeyUsage=serverAuth,clientAuth"
    static let client = "extendedKeyUsage=clientAuth"

    private let folder = NSTemporaryDirectory() + "/openssl-\(UUID().uuidString)"

    /// Creates the directory with the self-signed CA `root`.
    init() throws {
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
        try issue("root", by: nil, Self.authority, days: 1_000)
    }

    deinit { try? FileManager.default.removeItem(atPath: folder) }

    /// Creates or replaces `NAME.key`, `NAME.pem`, and `NAME.chain`, which also has the issuer's certificate.
    func issue(
        _ name: String, by issuer: String?, _ extensions: String, days: Int = 100,
        key: String = "ec -pkeyopt ec_paramgen_curve:P-256"
    ) throws {
        let signer = issuer.map { "-CA \($0).pem -CAkey \($0).key" } ?? "-key \(name).key"
        try run(
            """
            echo '\(extensions)' >extensions
            openssl req -newkey \(key) -nodes -keyout \(name).key -subj /CN=\(name) -out request
            openssl x509 -req -in request \(signer) -days \(days) -extfile extensions -out \(name).pem
            cat \(name).pem \(issuer ?? name).pem >\(name).chain
            """)
    }

    /// Runs a shell script in the directory.
    func run(_ script: String) throws {
        let result = try runTool("sh", ["-e"], on: "cd '\(folder)'\n" + script)
        try #require(result.code == 0, "\(result.output)")
    }

    func path(_ name: String) -> String { "\(folder)/\(name)" }

    func files(_ name: String, ca: String = "root") -> TLSFiles {
        TLSFiles(ca: path("\(ca).pem"), certificate: path("\(name).chain"), key: path("\(name).key"))
    }
}
