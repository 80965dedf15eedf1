import Foundation
import HoldfastArchive
import HoldfastOperations
import Synchronization

/// Lets a program keep its archive in Amazon S3, or on any server with the same API.
///
/// ```swift
/// S3Support.enable()
/// await HoldfastProgram(name: "bank", kinds: [BankAccount.self]).run()
/// ```
/// It is a product of its own, so that other programs do not build its HTTP client.
public enum S3Support {
    /// From now on, commands and nodes of this process accept `s3://BUCKET/PREFIX` where they take an archive's folder.
    public static func enable() {
        StoreLocation.s3.withLock { factory in
            factory = { bucket, prefix, options throws(OperationFailure) in
                try S3Store(bucket, prefix, options, environment: ProcessInfo.processInfo.environment)
            }
        }
    }
}
