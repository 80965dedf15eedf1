import Foundation
package import HoldfastOperations
package import Synchronization

/// How to reach an S3 bucket. What is not set comes from the usual `AWS_*` variables.
public struct S3Options: Hashable, Sendable {
    /// The server's URL, as in `https://s3.example:9000`; Amazon's for the region by default.
    public var endpoint: String?
    /// `us-east-1` by default.
    public var region: String?
    /// Whether the bucket is named in the path instead of the host name. It always is if it cannot be in the host name.
    public var isPathStyle: Bool
    /// The path of a file in the format of `~/.aws/credentials`. It is read for each request, so keys can be renewed.
    public var credentialsFile: String?
    /// A shell command that prints keys as for AWS's `credential_process`. It runs again before they expire.
    public var credentialsCommand: String?

    /// Options with these values.
    public init(
        endpoint: String? = nil, region: String? = nil, isPathStyle: Bool = false, credentialsFile: String? = nil
    ) {
        self.endpoint = endpoint
        self.region = region
        self.isPathStyle = isPathStyle
        self.credentialsFile = credentialsFile
    }
}

/// `FOLDER` or `s3://BUCKET/PREFIX`, as a command or a setting names it, checked and ready to be opened.
package struct StoreLocation: Sendable {
    package typealias S3Factory =
        @Sendable (_ bucket: String, _ prefix: String, S3Options) throws(OperationFailure) -> any ObjectStore

    /// Set by `HoldfastS3`, which only the programs that want it link.
    package static let s3 = Mutex<S3Factory?>(nil)

    private let store: any ObjectStore

    /// Reaches neither the network nor the folder, so a node starts while its store is away.
    /// - Throws: `usage`, for a malformed address, and options that do not apply.
    package init(_ text: String, s3 options: S3Options = S3Options()) throws(OperationFailure) {
        guard let separator = text.range(of: "://") else {
            guard !text.isEmpty else {
                throw .usage("the archive's address is empty: name a directory or \(Self.form)")
            }
            guard options == S3Options() else {
                throw .usage(
                    "the s3 options apply only to \(Self.form), and \(text) is a directory: leave them out, and unset "
                        + "HOLDFAST_S3_ENDPOINT and the other HOLDFAST_S3_* variables")
            }
            store = FolderStore(text)
            return
        }
        guard !Self.mayHoldSecret(text) else {
            throw .usage(
                "the archive's address has “@” or “?”, and is not shown as it may hold a secret: write \(Self.form), "
                    + "and give the rest in the s3 options or the AWS_* variables")
        }
        let parts = text[separator.upperBound...].split(separator: "/")
        guard text[..<separator.lowerBound] == "s3", let bucket = parts.first, !text.hasPrefix("s3:///") else {
            throw .usage("\(text) is neither a directory nor \(Self.form); a server's URL goes in --s3-endpoint")
        }
        guard let make = Self.s3.withLock({ $0 }) else {
            throw .usage(
                "this program was built without S3, so it cannot use \(text). In an application, add the product "
                    + "HoldfastS3, and call `S3Support.enable()` first in `main`. Otherwise use the complete program: "
                    + "`swift build --product holdfast`.")
        }
        store = try make(String(bucket), parts.dropFirst().joined(separator: "/"), options)
    }

    private static let form = "s3://BUCKET/PREFIX"

    /// Whether a URL has a user or a query, where other programs take credentials.
    package static func mayHoldSecret(_ text: String) -> Bool {
        text.contains("://") && text.contains { $0 == "@" || $0 == "?" }
    }

    /// The folder, or `s3://BUCKET/PREFIX`.
    package var address: String { store.address }

    /// - Parameter creating: whether a missing folder is created, as for a new archive. A bucket never is.
    package func open(creating: Bool = false) async throws(OperationFailure) -> any ObjectStore {
        try await (store as? FolderStore)?.open(creating: creating)
        return store
    }
}
