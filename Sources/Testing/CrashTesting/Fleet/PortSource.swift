import Foundation
import HoldfastProcesses
import HoldfastTransport

/// Chooses the ports of a run, before the user's server has taken its own.
///
/// A server's fixed port lies outside the range from which the system assigns ports, so a run with the user's commands
/// takes assigned ones. A script may have chosen one of those for the server, and must then pass its number on. So the
/// numbers in the commands and in the environment are left out.
struct PortSource: Sendable {
    /// Nil for the built-in callers, whose nodes may run in network namespaces where no port can be reserved.
    private let mentioned: Set<Int>?

    init(_ workload: WorkloadSettings?, environment: [String: String] = ProcessInfo.processInfo.environment) {
        mentioned = workload.map { workload in
            let texts = [workload.command, workload.server ?? "", workload.check ?? ""] + environment.values
            return Set(texts.flatMap { $0.split { !$0.isNumber } }.compactMap { Int($0) })
        }
    }

    /// The ports stay reserved until this process ends, so that no connection takes one while its node is down.
    func pick(_ count: Int) throws -> [Int] {
        guard let mentioned else { return try FreePorts.pick(count) }
        var ports: [Int] = []
        // These are held until the end of the search, so that the system assigns another port each time.
        var unwanted: [PortReservation] = []
        defer { for reservation in unwanted { reservation.end() } }
        while ports.count < count {
            let reservation = try PortReservation(NetworkAddress(host: "127.0.0.1", port: 0))
            if mentioned.contains(reservation.port) {
                unwanted.append(reservation)
            } else {
                ports.append(reservation.port)
            }
        }
        return ports
    }
}
