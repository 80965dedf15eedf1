import Crypto
import Foundation
import HoldfastPrimitives

/// AWS Signature Version 4, for the `Authorization` header.
struct Signature {
    var method: String
    /// Encoded as it is sent. S3 signs it as it is, without resolving dots or double slashes.
    var path: String
    var query: [String: String] = [:]
    /// By their names in lower case. All are signed.
    var headers: [String: String]
    /// The body's SHA-256, in hexadecimal.
    var bodyHash: String
    var region: String
    var service = "s3"

    static let emptyBodyHash = hexadecimal(bytes: SHA256.hash(data: Data()))

    /// The headers to send: those above, the time, the session token if there is one, and `authorization`.
    func signedHeaders(with keys: Credentials, at now: Date) -> [String: String] {
        let time = Date.ISO8601FormatStyle(dateSeparator: .omitted, timeSeparator: .omitted).format(now)
        var headers = headers
        headers["x-amz-date"] = time
        headers["x-amz-security-token"] = keys.sessionToken
        let sorted = headers.sorted { $0.key < $1.key }
        let names = sorted.map(\.key).joined(separator: ";")
        let lines = sorted.map { "\($0.key):\($0.value.split(separator: " ").joined(separator: " "))\n" }.joined()
        let request = [method, path, queryText, lines, names, bodyHash].joined(separator: "\n")
        let scope = [String(time.prefix(8)), region, service, "aws4_request"]
        let scopeText = scope.joined(separator: "/")
        let text =
            "AWS4-HMAC-SHA256\n\(time)\n\(scopeText)\n" + hexadecimal(bytes: SHA256.hash(data: Data(request.utf8)))
        let code = (scope + [text]).reduce(Data(("AWS4" + keys.secretKey).utf8)) { key, part in
            Data(HMAC<SHA256>.authenticationCode(for: Data(part.utf8), using: SymmetricKey(data: key)))
        }
        headers["authorization"] =
            "AWS4-HMAC-SHA256 Credential=\(keys.accessKey)/\(scopeText), SignedHeaders=\(names), "
            + "Signature=\(hexadecimal(bytes: code))"
        return headers
    }

    /// The query as it is signed and sent.
    var queryText: String {
        query.map { (Self.encoded($0.key), Self.encoded($0.value)) }.sorted { $0.0 < $1.0 }
            .map { "\($0.0)=\($0.1)" }.joined(separator: "&")
    }

    /// Percent-encodes all but ASCII letters, digits, `-._~` and the characters of `keeping`.
    static func encoded(_ text: String, keeping: String = "") -> String {
        let kept = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~" + keeping
        return text.addingPercentEncoding(withAllowedCharacters: CharacterSet(charactersIn: kept)) ?? text
    }
}
