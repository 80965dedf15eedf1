import Foundation
import HoldfastArchive
import HoldfastOperations

/// A bucket's name, region and URL.
struct Bucket {
    let name: String
    let region: String
    let scheme: String
    /// With the port, unless it is the scheme's own.
    let host: String
    /// What precedes the keys: encoded, and without a slash at its end.
    private let root: String

    /// - Parameter environment: without empty values.
    init(_ name: String, _ options: S3Options, environment: [String: String]) throws(OperationFailure) {
        guard Signature.encoded(name) == name, name.first != "." else {
            throw .usage("“\(name)” is no bucket's name: write s3://BUCKET/PREFIX, and the server in --s3-endpoint")
        }
        self.name = name
        region = options.region ?? environment["AWS_REGION"] ?? environment["AWS_DEFAULT_REGION"] ?? "us-east-1"
        guard !region.isEmpty, Signature.encoded(region) == region else {
            throw .usage("“\(region)” is no region's name: write one such as eu-west-1")
        }
        let endpoint =
            options.endpoint ?? environment["AWS_ENDPOINT_URL_S3"] ?? environment["AWS_ENDPOINT_URL"]
            ?? "https://s3.\(region).amazonaws.com" + (region.hasPrefix("cn-") ? ".cn" : "")
        guard let url = URLComponents(string: endpoint), let scheme = url.scheme, ["http", "https"].contains(scheme),
            let server = url.encodedHost, !server.isEmpty, (1...65_535).contains(url.port ?? 1), url.user == nil,
            url.password == nil, url.query == nil, url.fragment == nil
        else {
            throw .usage("the S3 endpoint must be a URL without user or query, as in https://s3.example:9000")
        }
        self.scheme = scheme
        let port = url.port.flatMap { $0 == (scheme == "https" ? 443 : 80) ? nil : ":\($0)" } ?? ""
        let hasNoSubdomains =
            server == "localhost" || server.hasPrefix("[") || server.allSatisfy { $0.isNumber || $0 == "." }
        // A wildcard certificate covers no name with a dot.
        let fitsHostName = name.allSatisfy { $0.isLowercase || $0.isNumber || $0 == "-" }
        let isInPath = options.isPathStyle || hasNoSubdomains || !fitsHostName
        host = (isInPath ? "" : name + ".") + server + port
        let parts = url.path.split(separator: "/").map(String.init) + (isInPath ? [name] : [])
        root = parts.map { "/" + Signature.encoded($0) }.joined()
    }

    /// The encoded path of an object, or without a key that of the bucket.
    func path(of key: String?) -> String {
        guard let key else { return root.isEmpty ? "/" : root }
        return root + "/" + Signature.encoded(key, keeping: "/")
    }
}
