/// Builds the index by entity.
extension JournalFile {
    var isIndexDue: Bool { buildsIndex && indexer.isDue(through: flushedThrough) }

    /// Takes as many whole steps of the indexer as `rows` allows, in the open transaction.
    /// - Returns: the rows of those steps.
    func extendIndex(rows: Int) throws(JournalError) -> Int {
        let steps = rows / options.indexRowsPerStep
        for _ in 0..<steps where isIndexDue { try indexer.step(through: flushedThrough) }
        return steps * options.indexRowsPerStep
    }
}
