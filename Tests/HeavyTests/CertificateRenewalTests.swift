import Foundation
import Holdfast
import HoldfastEntities
import HoldfastProtocol
import Logging
import TestSupport
import Testing

@testable import HoldfastNode
@testable import HoldfastTransport

/// How nodes and clients check their TLS files, and follow changes of them.
@Suite(.queued, .needs("openssl")) struct CertificateRenewalTests {
    private let stage: OpenSSLStage
    private let silent = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    init() throws {
        stage = try OpenSSLStage()
        try stage.issue("node", by: "root", OpenSSLStage.node)
    }

    private func configuration(_ tls: TLSFiles, at address: String = "127.0.0.1:0") -> NodeConfiguration {
        var configuration = NodeConfiguration(dataDirectory: stage.path("data"))
        configuration.listenAddress = address
        configuration.tls = tls
        configuration.logger = silent
        return configuration
    }

    /// Waits until the node's problems of this type contain `text`, or for nil until it has none.
    private func expect(_ name: String, saying text: String?, of node: Node) async throws {
        func isWanted(_ messages: [String]) -> Bool {
            text.map { text in messages.contains { $0.contains(text) } } ?? messages.isEmpty
        }
        let messages = try await eventually(every: .milliseconds(50)) {
            try await node.status().problems.filter { $0.name == name }.map(\.message)
        } until: {
            isWanted($0)
        }
        #expect(isWanted(messages), "\(messages)")
    }

    /// Connects until the failure is not just that of a slow machine.
    private func refusal(of tls: TLSFiles, at node: Node) async throws -> String {
        try await withGrowingTimeout { timeout in
            do {
                try await Cluster.connect(to: [node.address], timeout: timeout, tls: tls, logger: silent).close()
                return "accepted"
            } catch {
                return "\(error)"
            }
        } until: {
            $0 == "accepted" || $0.contains("certificate")
        }
    }

    @Test func `a running client names a TLS error, and then uses its renewed files`() async throws {
        try stage.issue("client", by: "root", OpenSSLStage.client)
        try stage.run("cp root.pem trusted.pem")
        let (cluster, address) = try await withNode(configuration(stage.files("node"))) { node in
            let tls = stage.files("client", ca: "trusted")
            return (try await Cluster.connect(to: [node.address], timeout: hangLimit, tls: tls), node.address)
        }
        try stage.issue("root", by: nil, OpenSSLStage.authority)
        try stage.issue("node", by: "root", OpenSSLStage.node)
        try await withNode(configuration(stage.files("node"), at: address)) { _ in
            func failure() async -> String? {
                do { _ = try await cluster.status(timeout: .milliseconds(500)) } catch { return "\(error)" }
                return nil
            }
            let text = try await eventually(failure) { $0?.contains("TLS") == true } ?? ""
            #expect(text.contains("it is not of the CA in") && !text.contains("is one running"), "\(text)")
            try stage.issue("client", by: "root", OpenSSLStage.client)
            try stage.run("cp root.pem trusted.pem")
            #expect(try await eventually(failure) { $0 == nil } == nil)
        }
        await cluster.close()
    }

    @Test func `a node keeps its files if the new ones fail a handshake, and reports that until they work`()
        async throws
    {
        try stage.issue("other", by: nil, OpenSSLStage.authority)
        let named = "subjectAltName=IP:127.0.0.1\nextendedKeyUsage="
        try await withNode(configuration(stage.files("node"))) { node in
            let security = try #require(node.security)
            let before = security.certificate
            func expectRejection(_ word: String) {
                #expect {
                    try security.reload(isForced: true)
                } throws: {
                    "\($0)".contains(word)
                }
                #expect(security.certificate == before, "\(word)")
            }
            try stage.issue("node", by: "root", named + "clientAuth")
            expectRejection("serverAuth")
            try stage.issue("node", by: "root", named + "serverAuth")
            expectRejection("clientAuth")
            try stage.issue("node", by: "other", OpenSSLStage.node)
            expectRejection("does not lead to a CA")
            try stage.issue("node", by: "root", OpenSSLStage.node, days: -1)
            expectRejection("expired")
            try stage.issue("node", by: "root", "subjectAltName=IP:10.1.2.3")
            expectRejection("not 127.0.0.1")
            for key in ["ed25519", "ec -pkeyopt ec_paramgen_curve:P-521"] {
                try stage.issue("node", by: "root", OpenSSLStage.node, key: key)
                expectRejection("P-256")
            }
            try await expect("certificate-unusable", saying: "keeps its previous", of: node)

            for key in ["rsa:2048", "ec -pkeyopt ec_paramgen_curve:P-384"] {
                try stage.issue("node", by: "root", OpenSSLStage.node, days: 200, key: key)
                #expect(try security.reload(isForced: true))
            }
            try await expect("certificate-unusable", saying: nil, of: node)
        }
    }

    @Test func `a node starts with a defective certificate, reports it, and accepts a renewal that is no worse`()
        async throws
    {
        let onlyServer = "subjectAltName=IP:127.0.0.1\nextendedKeyUsage=serverAuth"
        try stage.issue("node", by: "root", onlyServer)
        try await withNode(configuration(stage.files("node"))) { node in
            let security = try #require(node.security)
            try stage.issue("node", by: "root", onlyServer, days: 200)
            #expect(try security.reload(isForced: true))
            try await expect("certificate-unusable", saying: "cannot connect to other nodes", of: node)
        }
    }

    @Test func `the warning names the certificate of the chain that expires first`() async throws {
        try stage.issue("intermediate", by: "root", OpenSSLStage.authority, days: 1)
        try stage.issue("node", by: "intermediate", OpenSSLStage.node)
        try await withNode(configuration(stage.files("node"))) { node in
            try await expect("certificate-expiring", saying: "the intermediate CA", of: node)
            #expect(try #require(node.security).notValidAfter <= TransportSecurity.now + 86_400)
        }
    }

    @Test func `while a CA is replaced, the one that has issued the certificate counts`() throws {
        try stage.run("cp root.pem both.pem")
        try stage.issue("root", by: nil, OpenSSLStage.authority, days: 1)
        try stage.issue("node", by: "root", OpenSSLStage.node)
        try stage.run("cat root.pem >>both.pem")
        let security = try TransportSecurity(
            caFile: stage.path("both.pem"), certificateFile: stage.path("node.pem"), keyFile: stage.path("node.key"))
        #expect(security.authority.notValidAfter < security.certificate.notValidAfter)
    }

    @Test func `an intermediate CA alone admits its own certificates, and not those of its root or sibling`()
        async throws
    {
        for name in ["cluster", "laptops"] { try stage.issue(name, by: "root", OpenSSLStage.authority) }
        try stage.issue("node", by: "cluster", OpenSSLStage.node)
        try await withNode(configuration(stage.files("node", ca: "cluster"))) { node in
            for (issuer, expected) in [
                ("cluster", "accepted"), ("laptops", "does not accept"), ("root", "does not accept"),
            ] {
                try stage.issue("client", by: issuer, OpenSSLStage.client)
                let result = try await refusal(of: stage.files("client", ca: "cluster"), at: node)
                #expect(result.contains(expected) && !result.contains("Start a node"), "\(issuer): \(result)")
            }
        }
    }

    @Test func `an intermediate CA is no longer trusted once it has expired`() throws {
        try stage.issue("cluster", by: "root", OpenSSLStage.authority, days: 1)
        try stage.issue("node", by: "cluster", OpenSSLStage.node)
        let files = stage.files("node", ca: "cluster")
        let security = try TransportSecurity(caFile: files.ca, certificateFile: files.certificate, keyFile: files.key)
        #expect(security.material.defects(ofNodeAt: "127.0.0.1").isEmpty)
        #expect(try !security.reload(isForced: false, at: TransportSecurity.now + 2 * 86_400))
        #expect(security.material.defects(ofNodeAt: "127.0.0.1").map(\.check) == [.server, .client])
    }
}
