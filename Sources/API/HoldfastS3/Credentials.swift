import Foundation
import HoldfastArchive
import HoldfastOperations

/// The keys that sign requests. Printing or dumping them shows nothing.
struct Credentials: Sendable, CustomStringConvertible, CustomReflectable {
    let accessKey: String
    let secretKey: String
    let sessionToken: String?

    var description: String { "(hidden)" }
    var customMirror: Mirror { Mirror(self, children: []) }

    /// Servers repeat parts of a request in their errors.
    func hidden(in text: String) -> String {
        [sessionToken, secretKey, accessKey].compactMap { $0 }.reduce(text) { $0.replacing($1, with: description) }
    }
}

/// Where credentials come from. No metadata service is asked, and no file is read that was not named.
enum CredentialSource: Sendable {
    case variables(Credentials)
    /// - Parameter setting: what named the file. Messages do not show the path, which may be a key by mistake.
    case file(path: String, profile: String, setting: String)
    case command(CredentialCommand)
    /// Each request fails with this. A node must start all the same.
    case missing(OperationFailure)

    /// - Parameter environment: without empty values.
    init(_ options: S3Options, environment: [String: String]) throws(OperationFailure) {
        let profile = environment["AWS_PROFILE"] ?? "default"
        if let command = options.credentialsCommand {
            guard options.credentialsFile == nil else {
                throw .usage("s3-credentials and s3-credentials-command both name the keys: leave one out")
            }
            self = .command(CredentialCommand(command))
        } else if let file = options.credentialsFile {
            self = .file(path: file, profile: profile, setting: "s3-credentials")
        } else if environment["AWS_ACCESS_KEY_ID"] != nil || environment["AWS_SECRET_ACCESS_KEY"] != nil {
            do { self = .variables(try Self.credentials(of: environment, in: "the environment")) } catch {
                self = .missing(error)
            }
        } else if let file = environment["AWS_SHARED_CREDENTIALS_FILE"] {
            self = .file(path: file, profile: profile, setting: "AWS_SHARED_CREDENTIALS_FILE")
        } else {
            self = .missing(
                .usage(
                    "there are no credentials for S3: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give "
                        + "--s3-credentials or --s3-credentials-command"))
        }
    }

    /// For messages.
    var name: String {
        switch self {
        case .variables, .missing: "the AWS_* variables"
        case .file(_, let profile, let setting): "the profile [\(profile)] in the file of \(setting)"
        case .command: CredentialCommand.name
        }
    }

    /// A file is read each time, as temporary keys are renewed while a node runs.
    func current() async throws(OperationFailure) -> Credentials {
        switch self {
        case .variables(let credentials): return credentials
        case .missing(let failure): throw failure
        case .command(let command): return try await command.current()
        case .file(let path, let profile, let setting):
            let data = try await BlockingCall.run(on: "the file of \(setting)") { _ in
                try? Data(contentsOf: URL(fileURLWithPath: path))
            }
            guard let data else {
                throw .usage("\(setting) must be the path of a file that this user can read; its value is not shown")
            }
            return try Self.credentials(
                of: Self.values(of: profile, in: String(decoding: data, as: UTF8.self)), in: name)
        }
    }

    /// The server has refused the current keys.
    func forget() async { if case .command(let command) = self { await command.forget() } }

    /// A profile's `key = value` lines, with the keys in upper case as those of the variables.
    private static func values(of profile: String, in text: String) -> [String: String] {
        var values = [String: String]()
        var isWanted = false
        for line in text.split(whereSeparator: \.isNewline) {
            let parts = line.split(separator: "=", maxSplits: 1).map { $0.trimmingCharacters(in: .whitespaces) }
            if let first = parts.first, first.hasPrefix("[") {
                isWanted = first == "[\(profile)]"
            } else if isWanted, parts.count == 2, !parts[1].isEmpty {
                values[parts[0].uppercased()] = parts[1]
            }
        }
        return values
    }

    static func credentials(of values: [String: String], in place: String) throws(OperationFailure)
        -> Credentials
    {
        func value(_ key: String) throws(OperationFailure) -> String {
            guard let value = values[key] else { throw .usage("\(key) is missing in \(place): S3 needs it") }
            // The HTTP client would refuse such a header with an error that shows it.
            guard value.utf8.allSatisfy({ (0x21...0x7e).contains($0) }) else {
                throw .usage("\(key) in \(place) has a space, a line break or a character beyond ASCII: copy it again")
            }
            return value
        }
        return Credentials(
            accessKey: try value("AWS_ACCESS_KEY_ID"), secretKey: try value("AWS_SECRET_ACCESS_KEY"),
            sessionToken: values["AWS_SESSION_TOKEN"] == nil ? nil : try value("AWS_SESSION_TOKEN"))
    }
}
