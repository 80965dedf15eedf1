/// The requests that a service probably sends from one place in its code, and that therefore share their bugs.
///
/// A batch or an atomic request has the role of its first command.
struct Role: Hashable, Sendable {
    let kind: String
    /// Without the ID's tag and numbers, which differ from call to call. Its other words remain, so that `calls:@acme`
    /// and `calls:@acme:day` have different roles.
    let id: String
    let command: String
    private let isAtomic: Bool
    private let isBatch: Bool

    init(of command: ProxiedCommand, isBatch: Bool = false) {
        let words = command.id.split(separator: ":").dropFirst().filter { $0.allSatisfy(\.isLetter) }
        kind = command.kind
        id = ([ProxiedCommand.family(of: command.id)] + words.map(String.init)).joined(separator: ":")
        self.command = command.name
        isAtomic = command.isAtomic
        self.isBatch = isBatch
    }

    /// Nil if the request has no command.
    init?(of commands: [Int: ProxiedCommand]) {
        guard let first = commands.min(by: { $0.key < $1.key })?.value else { return nil }
        self.init(of: first, isBatch: commands.count > 1 && !first.isAtomic)
    }

    var text: String {
        let start = isAtomic ? "atomic requests with " : isBatch ? "batches that begin with " : ""
        return start + "\(command) on \(kind) `\(id)`"
    }
}
