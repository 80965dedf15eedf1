import Foundation
import HoldfastOperations
import HoldfastProcesses

/// Gets keys from a command of the user's, in the format of AWS's `credential_process`, and renews them in time.
///
/// See https://docs.aws.amazon.com/sdkref/latest/guide/feature-process-credentials.html.
actor CredentialCommand {
    private struct Keys: Sendable {
        var credentials: Credentials
        /// Nil if they do not expire.
        var expiry: Date?
        var renewal: Date?
    }

    static let name = "the output of s3-credentials-command"

    private let command: String
    private let now: @Sendable () -> Date
    private var keys: Keys?
    /// Requests that arrive meanwhile wait for the same run.
    private var running: Task<Keys, any Error>?

    private static let timeLimit = Duration.seconds(30)
    /// Keys are renewed this many seconds before they expire, or after half of a shorter life.
    private static let margin: TimeInterval = 300
    private static let pauseAfterFailure: TimeInterval = 10

    init(_ command: String, now: @escaping @Sendable () -> Date = { Date() }) {
        self.command = command
        self.now = now
    }

    func forget() { keys = nil }

    func current() async throws(OperationFailure) -> Credentials {
        if let keys, now() < (keys.renewal ?? .distantFuture) { return keys.credentials }
        let run = running ?? Task { [command, now] in try Self.keys(in: try await Self.output(of: command), at: now()) }
        running = run
        defer { if running == run { running = nil } }
        do {
            let renewed = try await run.value
            keys = renewed
            return renewed.credentials
        } catch {
            // The old ones serve while they last.
            guard let old = keys, let expiry = old.expiry, now() < expiry else { throw .describing(error) }
            keys?.renewal = min(expiry, now() + Self.pauseAfterFailure)
            return old.credentials
        }
    }

    /// What the command prints is never shown, as it may be a key.
    private static func failure(_ problem: String) -> OperationFailure {
        OperationFailure(
            .refused, "store-denied",
            "s3-credentials-command \(problem). Run it by hand as this user; it must print keys as for AWS's "
                + "credential_process.")
    }

    private static func output(of command: String) async throws(OperationFailure) -> String {
        let launch = ChildProcess.Launch(executable: "/bin/sh", arguments: ["-c", command], errorFile: "/dev/null")
        let process: ChildProcess
        do { process = try ChildProcess.start(launch) } catch { throw failure("cannot be started (\(error))") }
        guard let exit = await process.waitForExit(timeout: timeLimit) else {
            process.signal(SIGKILL, isForGroup: true)
            throw failure("has not ended after \(timeLimit.components.seconds) s")
        }
        guard exit == .code(0) else { throw failure("has ended with \(exit)") }
        return process.output
    }

    private struct Output: Decodable {
        var version: Int
        var accessKey, secretKey: String
        var sessionToken, expiration: String?

        enum CodingKeys: String, CodingKey {
            case version = "Version"
            case accessKey = "AccessKeyId"
            case secretKey = "SecretAccessKey"
            case sessionToken = "SessionToken"
            case expiration = "Expiration"
        }
    }

    private static func keys(in text: String, at now: Date) throws(OperationFailure) -> Keys {
        guard let output = try? JSONDecoder().decode(Output.self, from: Data(text.utf8)), output.version == 1 else {
            throw failure("has printed no JSON object with Version 1, AccessKeyId and SecretAccessKey")
        }
        var values = ["AWS_ACCESS_KEY_ID": output.accessKey, "AWS_SECRET_ACCESS_KEY": output.secretKey]
        values["AWS_SESSION_TOKEN"] = output.sessionToken
        var keys = Keys(
            credentials: try CredentialSource.credentials(of: values.filter { !$0.value.isEmpty }, in: name))
        guard let expiration = output.expiration else { return keys }
        let styles = [false, true].map {
            Date.ISO8601FormatStyle(timeZoneSeparator: .colon, includingFractionalSeconds: $0)
        }
        guard let expiry = styles.lazy.compactMap({ try? $0.parse(expiration) }).first else {
            throw failure("has printed an Expiration that is not like 2026-03-01T12:00:00Z")
        }
        let life = expiry.timeIntervalSince(now)
        guard life > 0 else { throw failure("has printed keys that have expired, by this machine's clock") }
        keys.expiry = expiry
        keys.renewal = now + max(life - margin, life / 2)
        return keys
    }
}
