/// The requests that a service probably sends from one place in its code, and that therefore share their bugs.
///
/// A batch or an atomic request has the role of its first command.
struct Role: Hashable, Sendable {
    let kind: String
    /// An `IDPattern`.
    let id: String
    let command: String
    private let isAtomic: Bool
    private let isBatch: Bool

    init(of command: ProxiedCommand, isBatch: Bool = false) {
        kind = command.kind
        id = IDPattern.of(command.id)
        self.command = command.name
        isAtomic = command.isAtomic
        self.isBatch = isBatch
    }

    /// Nil if the request has no command.
    init?(of commands: [Int: ProxiedCommand]) {
        guard let first = commands.min(by: { $0.key < $1.key })?.value else { return nil }
        self.init(of: first, isBatch: commands.count > 1 && !first.isAtomic)
    }

    /// Whether both may be one place in the code, whose IDs begin with the same word and go on with names.
    func isRelative(of other: Role) -> Bool {
        (kind, command, isAtomic, isBatch) == (other.kind, other.command, other.isAtomic, other.isBatch)
            && stem == other.stem
    }

    /// The first word of the ID, with the character after it.
    private var stem: Substring { id.prefix(id.prefix(while: \.isLetter).count + 1) }

    var text: String {
        let start = isAtomic ? "atomic requests with " : isBatch ? "batches that begin with " : ""
        return start + "\(command) on \(kind) \(quoted(id))"
    }
}

/// Puts an ID or a key between backticks. One within it is escaped as control characters are.
func quoted(_ text: String) -> String { "`\(text.replacing("`", with: #"\u0060"#))`" }
