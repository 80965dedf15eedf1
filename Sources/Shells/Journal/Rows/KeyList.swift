import HoldfastPrimitives

/// The rows of `key_answers` and `key_hashes` that hold one sort of a replica's idempotency keys.
///
/// Generated keys are forgotten long before the chosen ones between them. They have a list of their own, so that each
/// list is still deleted from its beginning, a page at a time. Until the cluster is finalized they go to the list of
/// the chosen ones, where the previous release finds them.
struct KeyList: Hashable, Comparable {
    /// The value of the column `replica`, which is negated for generated keys.
    let number: Int64

    init(_ sort: KeySort, of replica: Int64) { number = sort == .chosen ? replica : -replica }

    static func all(of replica: Int64) -> [KeyList] { KeySort.allCases.map { KeyList($0, of: replica) } }

    var replica: Int64 { abs(number) }
    var sort: KeySort { number < 0 ? .generated : .chosen }

    /// An SQL condition for its rows.
    var rows: String { "replica = \(number)" }
    /// The same for both lists.
    static func rows(of replica: Int64) -> String { "replica IN (\(replica), \(-replica))" }

    static func < (left: KeyList, right: KeyList) -> Bool { left.number < right.number }
}
