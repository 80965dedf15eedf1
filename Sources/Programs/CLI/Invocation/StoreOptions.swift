import ArgumentParser
import Foundation
import HoldfastArchive
import HoldfastOperations

/// How to reach an archive in S3. Each option has the variable of the node's setting of the same name.
struct StoreOptions: ParsableArguments {
    @Option(
        name: .customLong("s3-endpoint"),
        help: ArgumentHelp(
            "The S3 server. Default: HOLDFAST_S3_ENDPOINT, AWS_ENDPOINT_URL, or Amazon's.", valueName: "url"))
    var endpoint: String?

    @Option(
        name: .customLong("s3-region"),
        help: ArgumentHelp(
            "The bucket's region. Default: HOLDFAST_S3_REGION, AWS_REGION, or us-east-1.", valueName: "name"))
    var region: String?

    @Flag(name: .customLong("s3-path-style"), help: "Name the bucket in the URL's path instead of the host name.")
    var isPathStyle = false

    @Option(
        name: .customLong("s3-credentials"),
        help: ArgumentHelp(
            """
            A file with the S3 access keys, in the format of ~/.aws/credentials. Default: HOLDFAST_S3_CREDENTIALS, \
            or the AWS_* variables.
            """,
            valueName: "file"), completion: .file())
    var credentialsFile: String?

    @Option(
        name: .customLong("s3-credentials-command"),
        help: ArgumentHelp(
            """
            A shell command that prints the S3 access keys in the format of AWS's credential_process. Default: \
            HOLDFAST_S3_CREDENTIALS_COMMAND.
            """,
            valueName: "command"))
    var credentialsCommand: String?

    /// - Parameter address: `FOLDER` or `s3://BUCKET/PREFIX`.
    func location(_ address: String, environment: [String: String] = ProcessInfo.processInfo.environment)
        throws(CommandFailure) -> StoreLocation
    {
        var options = S3Options(
            endpoint: endpoint, region: region, isPathStyle: isPathStyle, credentialsFile: credentialsFile)
        options.credentialsCommand = credentialsCommand
        if address.contains("://") {
            func variable(_ key: String) -> String? { environment.nonEmpty(Setting.variable(key)) }
            options.endpoint = endpoint ?? variable("s3-endpoint")
            options.region = region ?? variable("s3-region")
            if credentialsFile == nil, credentialsCommand == nil {
                options.credentialsFile = variable("s3-credentials")
                options.credentialsCommand = variable("s3-credentials-command")
            }
            if !isPathStyle, let text = variable("s3-path-style") {
                guard let flag = Setting.ValueType.flag.value(of: text) as? Bool else {
                    throw .usage("\(Setting.variable("s3-path-style")) must be \(Setting.ValueType.flag)")
                }
                options.isPathStyle = flag
            }
        }
        return try StoreLocation(address, s3: options)
    }
}
