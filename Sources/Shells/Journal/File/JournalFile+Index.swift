import HoldfastMigrations

/// Decides when the index by entity gets its next step.
extension JournalFile {
    /// Release 0.3 would erase an entity without knowing the index, so a file that it may open has none. The index
    /// also waits while the disk is nearly full, as nothing depends on it.
    var isIndexDue: Bool {
        mayUseNewestSchema && indexer.isDue(through: flushedThrough)
            && (options.files.freeBytes(directory) ?? .max) / 2 >= options.reserveBytes
    }

    /// Takes a step in a transaction of its own, unless batches have taken one since the last call and are keeping up.
    /// - Returns: false if there is none.
    func continueIndex() throws(JournalError) -> Bool {
        guard isIndexDue else { return false }
        if exchange(&hasBatchIndexed, with: false), !indexer.isFarBehind(flushedThrough) { return true }
        try transaction { () throws(JournalError) in try indexSteps(1) }
        return true
    }

    /// Takes steps in a batch's transaction, so that the index catches up without idle time and without flushes of its
    /// own. Their number follows the rows appended: it is 1.6 times what those need if each is of another entity.
    func continueIndexInBatch() throws(JournalError) {
        let steps = (nextPosition - indexPacedAt) / Int64(max(1, options.indexRowsPerStep / 2))
        guard steps > 0 else { return }
        indexPacedAt = nextPosition
        guard isIndexDue else { return }
        try indexSteps(min(steps, Self.indexStepsMax))
        hasBatchIndexed = true
    }

    /// In one transaction.
    private static let indexStepsMax: Int64 = 8

    private func indexSteps(_ count: Int64) throws(JournalError) {
        try requireVersion(Migrations.entityIndex)
        for _ in 0..<count where indexer.isDue(through: flushedThrough) { try indexer.step(through: flushedThrough) }
    }
}
