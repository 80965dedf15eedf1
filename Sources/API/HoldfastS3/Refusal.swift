import HoldfastArchive
import HoldfastOperations

/// An answer that is no success.
struct Refusal: Error {
    var status: Int
    /// S3's name for the error; nil if something else answered, such as a proxy.
    var code: String?
    /// Without credentials.
    var message: String?
    /// The bucket's region, if the server names it.
    var region: String?
    var retryAfter: Duration?

    /// Whether the same request may succeed in a moment.
    var isPassing: Bool {
        let codes = ["SlowDown", "RequestTimeout", "ConditionalRequestConflict", "OperationAborted"]
        return [200, 408, 429, 500, 502, 503, 504].contains(status) || codes.contains(code ?? "")
    }

    /// Whether new keys may help.
    var isAboutKeys: Bool { [401, 403].contains(status) || code?.contains("Token") == true }

    /// - Parameter action: such as `write s3://BUCKET/KEY`.
    func failure(to action: String, in bucket: Bucket, credentials: String) -> OperationFailure {
        let answer = "cannot \(action): \(bucket.host) responded with \(status)" + (code.map { " \($0)" } ?? "") + "."
        func denied(_ advice: String) -> OperationFailure {
            OperationFailure(.refused, "store-denied", "\(answer) \(advice)")
        }
        if let region, region != bucket.region {
            return .usage("\(answer) The bucket is in \(region), not in \(bucket.region): give --s3-region \(region).")
        }
        switch (status, code) {
        case (_, "NoSuchBucket"):
            return .noSuchThing("\(answer) Create the bucket \(bucket.name), or check its name and the endpoint.")
        case (_, "InvalidAccessKeyId"), (_, "SignatureDoesNotMatch"), (_, "InvalidToken"), (401, _):
            return denied("The credentials are wrong: check \(credentials).")
        case (_, "ExpiredToken"), (_, "TokenRefreshRequired"):
            return denied("The session token has expired: renew it in \(credentials).")
        case (_, "RequestTimeTooSkewed"):
            return denied("This machine's clock differs too much from the server's: set it.")
        case (507, _), (_, "QuotaExceeded"):
            return OperationFailure(.journal, "full", "\(answer) The store is full: free space there.")
        case (_, "InvalidObjectState"):
            return .storeUnavailable(
                "\(answer) The object is in a storage class that cannot be read at once, such as Glacier: restore it "
                    + "there, and let no lifecycle rule move the archive.")
        case (403, _):
            return denied(
                "Check \(credentials), and that these keys may put, get, list and delete there, and use the bucket's "
                    + "KMS key if it has one.")
        case (300..<400, _):
            return .usage("\(answer) Redirects are not followed: check --s3-endpoint and --s3-region.")
        case _ where isPassing:
            return .storeUnavailable("\(answer) The server is overloaded or has a fault: try again later.")
        default:
            let reason = message.map { " It says: “\($0)”" } ?? ""
            return .storeUnavailable("\(answer)\(reason) Check --s3-endpoint, --s3-region and --s3-path-style.")
        }
    }
}
