import Foundation
import TestSupport
import Testing

@testable import HoldfastS3

/// The expected signatures are those that AWS publishes.
@Suite(.queued) struct SignatureTests {
    /// The examples of the Amazon S3 API Reference, on the page “Signature Calculations for the Authorization Header:
    /// Transferring Payload in a Single Chunk”.
    @Test func `the four examples of S3's reference give their signatures`() throws {
        func authorization(
            _ method: String, _ key: String, query: [String: String] = [:], _ headers: [String: String] = [:],
            hash: String = Signature.emptyBodyHash
        ) throws -> String? {
            let keys = Credentials(
                accessKey: "AKIAIOSFODNN7EXAMPLE", secretKey: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
                sessionToken: nil)
            let common = ["host": "examplebucket.s3.amazonaws.com", "x-amz-content-sha256": hash]
            return Signature(
                method: method, path: "/" + Signature.encoded(key), query: query,
                headers: headers.merging(common) { $1 }, bodyHash: hash, region: "us-east-1"
            ).signedHeaders(with: keys, at: try Date("2013-05-24T00:00:00Z", strategy: .iso8601))["authorization"]
        }
        func expected(_ names: String, _ signature: String) -> String {
            "AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request, "
                + "SignedHeaders=\(names), Signature=\(signature)"
        }
        #expect(
            try authorization("GET", "test.txt", ["range": "bytes=0-9"])
                == expected(
                    "host;range;x-amz-content-sha256;x-amz-date",
                    "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41"))
        #expect(
            try authorization(
                "PUT", "test$file.text",
                ["date": "Fri, 24 May 2013 00:00:00 GMT", "x-amz-storage-class": "REDUCED_REDUNDANCY"],
                hash: Upload(Array("Welcome to Amazon S3.".utf8)).hash)
                == expected(
                    "date;host;x-amz-content-sha256;x-amz-date;x-amz-storage-class",
                    "98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd"))
        #expect(
            try authorization("GET", "", query: ["lifecycle": ""])
                == expected(
                    "host;x-amz-content-sha256;x-amz-date",
                    "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543"))
        #expect(
            try authorization("GET", "", query: ["prefix": "J", "max-keys": "2"])
                == expected(
                    "host;x-amz-content-sha256;x-amz-date",
                    "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7"))
    }

    /// `get-vanilla-with-session-token`, `get-utf8` and `get-header-value-trim` of AWS's signing test suite, in
    /// github.com/awslabs/aws-c-auth.
    @Test func `a session token, a path beyond ASCII and spaces in headers are signed as in AWS's test suite`() throws {
        func signature(path: String = "/", _ headers: [String: String] = [:], token: String? = nil) throws -> String? {
            let keys = Credentials(
                accessKey: "AKIDEXAMPLE", secretKey: "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY", sessionToken: token)
            let signed = Signature(
                method: "GET", path: Signature.encoded(path, keeping: "/"),
                headers: headers.merging(["host": "example.amazonaws.com"]) { $1 }, bodyHash: Signature.emptyBodyHash,
                region: "us-east-1", service: "service"
            ).signedHeaders(with: keys, at: try Date("2015-08-30T12:36:00Z", strategy: .iso8601))
            return signed["authorization"].map { String($0.suffix(64)) }
        }
        #expect(
            try signature(token: "6e86291e8372ff2a2260956d9b8aae1d763fbf315fa00fa31553b73ebf194267")
                == "07ec1639c89043aa0e3e2de82b96708f198cceab042d4a97044c66dd9f74e7f8")
        #expect(try signature(path: "/ሴ") == "8318018e0b0f223aa2bbf98705b62bb787dc9c0e678f255a891fd03141be5d85")
        #expect(
            try signature(["my-header1": " value1", "my-header2": #""a   b   c""#])
                == "acc3ed3afb60bb290fc8d2dd0098b9911fcaa05412b367055dee359757a9c736")
    }
}
