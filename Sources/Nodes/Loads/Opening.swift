/// The hashes in the `opening` of a load's record. They are stored in one string.
enum Opening: Equatable {
    /// The hash of the unused values in the file's first line. In a file that `--refused` wrote, it instead covers that
    /// line's `load_mark` and `load_error`, and the load's label. Stored records may lack it, or have another hash before
    /// the slash.
    case lines(firstUnused: String?)
    /// For keys that were made: of the kind and command, of what the keys are made from, and the load's id without keys.
    case keys(series: String, columns: String, plainID: String)

    init(_ text: String?) {
        let parts = (text ?? "").split(separator: "/", omittingEmptySubsequences: false).map(String.init)
        if parts.count == 3 {
            self = .keys(series: parts[0], columns: parts[1], plainID: parts[2])
        } else {
            self = .lines(firstUnused: parts.dropFirst().first)
        }
    }

    var text: String {
        switch self {
        case .lines(let firstUnused): "/\(firstUnused ?? "")"
        case .keys(let series, let columns, let plainID): "\(series)/\(columns)/\(plainID)"
        }
    }

    var firstUnused: String? { if case .lines(let first) = self { first } else { nil } }
    var plainID: String? { if case .keys(_, _, let id) = self { id } else { nil } }
    var keyColumns: String? { if case .keys(_, let columns, _) = self { columns } else { nil } }
}
