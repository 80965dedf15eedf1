internal import Foundation
package import HoldfastDirectory
package import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol

extension OperatorAct {
    /// `user@host` of this process. Under `sudo`, the user who called it.
    package static var localSource: String {
        let user = ProcessInfo.processInfo.environment["SUDO_USER"] ?? NSUserName()
        return (user.isEmpty ? "\(getuid())" : user) + "@" + localHostName()
    }
}

/// Empty if unknown. `ProcessInfo.hostName` may wait for DNS.
func localHostName() -> String {
    var name = [CChar](repeating: 0, count: 256)
    guard gethostname(&name, 255) == 0 else { return "" }
    return String(decoding: name.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
}

extension ClusterAccess {
    /// Records an act in the directory, once, with the coordinator's time.
    package func record(_ act: OperatorAct, timeout: Duration) async throws(Failure) {
        var act = act
        act.id = .random()
        let _: ClusterMap = try await ask(.recordAct(act: act), timeout)
    }

    /// What operators did, oldest first.
    package func acts(timeout: Duration) async throws(Failure) -> [OperatorAct] { try await ask(.listActs, timeout) }

    private func ask<D: Decodable>(_ request: OperatorLogRequest, _ timeout: Duration) async throws(Failure) -> D {
        let response = await perform(DirectoryRequest.operatorLog(request).request, timeout: timeout)
        if case .listActs = request, case .failed(let failed) = response, failed.outcome == .unknown {
            throw Failure(.timedOut, "no coordinator responded before the deadline")
        }
        return try response.decoded()
    }
}
