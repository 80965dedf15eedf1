import HoldfastMigrations

/// Builds the index by entity.
extension JournalFile {
    /// Release 0.3 would erase an entity without knowing the index, so a file that it may open has none.
    var isIndexDue: Bool { mayUseNewestSchema && indexer.isDue(through: flushedThrough) }

    /// Takes as many whole steps of the indexer as `rows` allows, in the open transaction.
    /// - Returns: the rows of those steps.
    func extendIndex(rows: Int) throws(JournalError) -> Int {
        try requireVersion(Migrations.entityIndex)
        let steps = rows / options.indexRowsPerStep
        for _ in 0..<steps where isIndexDue { try indexer.step(through: flushedThrough) }
        return steps * options.indexRowsPerStep
    }
}
