/// The hashes in the `opening` of a load's record. They are stored in one string.
enum Opening: Equatable {
    /// `hundred` is the hash of the file's first hundred commands, and `firstUnused` that of the unused values in its
    /// first line. In a file that `--refused` wrote, `firstUnused` instead covers that line's `load_mark` and
    /// `load_error`, and the load's label. Older records have only `hundred`.
    case lines(hundred: String?, firstUnused: String?)
    /// For keys that were made: of the kind and command, of what the keys are made from, and the load's id without keys.
    case keys(series: String, columns: String, plainID: String)

    init(_ text: String?) {
        let parts = (text ?? "").split(separator: "/", omittingEmptySubsequences: false).map(String.init)
        if parts.count == 3 {
            self = .keys(series: parts[0], columns: parts[1], plainID: parts[2])
        } else {
            self = .lines(hundred: parts[0].isEmpty ? nil : parts[0], firstUnused: parts.dropFirst().first)
        }
    }

    var text: String {
        switch self {
        case .lines(let hundred, let firstUnused): "\(hundred ?? "")/\(firstUnused ?? "")"
        case .keys(let series, let columns, let plainID): "\(series)/\(columns)/\(plainID)"
        }
    }

    var firstUnused: String? { if case .lines(_, let first) = self { first } else { nil } }
    var plainID: String? { if case .keys(_, _, let id) = self { id } else { nil } }
    var keyColumns: String? { if case .keys(_, let columns, _) = self { columns } else { nil } }
}
