import HoldfastEntities
import HoldfastJournal
import HoldfastLedger
import HoldfastNode
import HoldfastOperations

extension NodeSettings {
    /// Leaves out the built-in ledgers if the journal or the seeds show that `ledger` is an application's own kind.
    /// If neither can tell, the kind's recorded form still keeps this code from serving it.
    func applicableOptionalKinds() async -> [any Entity.Type] {
        guard !optionalKinds.isEmpty, let data else { return [] }
        if let reader = try? JournalReader(directory: data) {
            defer { reader.close() }
            return (try? reader.hasApplicationLedgers()) == true ? [] : optionalKinds
        }
        guard let seeds, !seeds.isEmpty,
            let cluster = try? await Cluster.connect(to: seeds, timeout: .seconds(1), tls: try tls(), logger: .silent)
        else { return optionalKinds }
        let areBuiltIn = try? await cluster.hasBuiltInLedgers(asking: "any", timeout: .seconds(1))
        await cluster.close()
        return areBuiltIn == false ? [] : optionalKinds
    }
}
