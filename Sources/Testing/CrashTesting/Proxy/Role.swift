/// The requests that a service probably sends from one place in its code, and that therefore share their bugs.
///
/// A batch or an atomic request has the role of its first command.
struct Role: Hashable, Sendable {
    let kind: String
    /// Without the ID's tag and numbers, which differ from call to call. Its other words remain, so that `api_calls:17`,
    /// `api_tokens:17` and `api_tokens:17:day` have different roles.
    let id: String
    let command: String
    private let isAtomic: Bool
    private let isBatch: Bool

    init(of command: ProxiedCommand, isBatch: Bool = false) {
        kind = command.kind
        id = command.id.split(separator: ":").enumerated().map { Self.pattern(of: $1, isFirst: $0 == 0) }
            .joined(separator: ":")
        self.command = command.name
        isAtomic = command.isAtomic
        self.isBatch = isBatch
    }

    /// Nil if the request has no command.
    init?(of commands: [Int: ProxiedCommand]) {
        guard let first = commands.min(by: { $0.key < $1.key })?.value else { return nil }
        self.init(of: first, isBatch: commands.count > 1 && !first.isAtomic)
    }

    /// Replaces a tag or an email address, or else everything from the first word with a digit to the last.
    private static func pattern(of part: Substring, isFirst: Bool) -> String {
        if part.contains("@") { return "…" }
        guard let first = part.firstIndex(where: \.isNumber), let last = part.lastIndex(where: \.isNumber) else {
            return String(part)
        }
        let head = String(part[..<first].reversed().drop(while: \.isLetter).reversed())
        let tail = String(part[last...].dropFirst().drop(while: \.isLetter))
        // A random ID in Base64 has separators too, but seldom without a capital letter beside them.
        let keepsHead = isFirst || !head.contains(where: \.isUppercase)
        return (keepsHead ? head : "") + "…" + (tail.contains(where: \.isUppercase) ? "" : tail)
    }

    /// Whether both may be one place in the code, whose IDs begin with the same word and go on with names.
    func isRelative(of other: Role) -> Bool {
        (kind, command, isAtomic, isBatch) == (other.kind, other.command, other.isAtomic, other.isBatch)
            && ProxiedCommand.family(of: id) == ProxiedCommand.family(of: other.id)
    }

    var text: String {
        let start = isAtomic ? "atomic requests with " : isBatch ? "batches that begin with " : ""
        return start + "\(command) on \(kind) `\(id)`"
    }
}
