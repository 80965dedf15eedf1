internal import Dispatch
internal import HoldfastEngine
package import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastLedger
internal import HoldfastSchemas
package import HoldfastShards
package import Logging
internal import Synchronization

extension KindRuntime {
    private typealias Derived = (form: KindForm, stateSchema: JSONValue?, mayUpgrade: Bool)
    private static let forms = Mutex<[ObjectIdentifier: Derived]>([:])

    /// The runtimes of kinds, with the forms of those that an application can change.
    /// - Parameter logger: gets warnings about mistakes in the kinds' code.
    package static func withForms(_ kinds: [any Entity.Type], logger: Logger? = nil) -> [KindRuntime] {
        var runtimes = kinds.map { kind in
            guard let logger else { return KindRuntime(kind) }
            let warnings = KindWarnings(kind, logger: logger)
            warnings.checkInitialState()
            return KindRuntime(
                kind, reportUnread: { warnings.report($0) },
                reportMissed: { warnings.report(followUp: $0, missing: $1, field: $2) }, appliesTwice: !isBuiltIn(kind))
        }
        for (index, runtime) in runtimes.enumerated() {
            let isReserved = StableName.isReserved(runtime.name)
            runtimes[index].isBuiltIn = isBuiltIn(runtime.entity)
            guard !runtime.isSteady, !isReserved else {
                runtimes[index].stateSchema = Schema.forExpressions(runtime.entity)
                continue
            }
            let derived = form(of: runtime.entity)
            runtimes[index].form = derived.form
            if runtimes[index].isBuiltIn { runtimes[index].form?.meanings = nil }
            runtimes[index].stateSchema = derived.stateSchema
            runtimes[index].mayUpgradeStates = derived.mayUpgrade
        }
        return runtimes
    }

    private static func isBuiltIn(_ kind: any Entity.Type) -> Bool {
        StableName.isReserved(kind.kind) || kind == Counter.self || kind == Ledger.self
    }

    /// Deriving a form feeds made-up values to the application's decoders. They may trap, so a forked copy goes first.
    private static func form(of kind: any Entity.Type) -> Derived {
        if let known = forms.withLock({ $0[ObjectIdentifier(kind)] }) { return known }
        // A copy proves nothing if it inherits a held lock, so there are several attempts.
        let safety = decoderSafety(of: kind) ?? decoderSafety(of: kind) ?? decoderSafety(of: kind) ?? .schemas
        let schema = safety == .nothing ? .none : Optional(Schema.forExpressions(kind, isThorough: safety >= .schemas))
        let derived = (KindForm(kind, runsDecoders: safety != .nothing), schema, safety < .all || kind.declaresUpgrade)
        forms.withLock { $0[ObjectIdentifier(kind)] = derived }
        return derived
    }

    /// What can be derived without a trap. The schema for expressions runs more of the application's code than the form,
    /// and `all` includes a call of `upgrade`.
    private enum DecoderSafety: Comparable { case nothing, form, schemas, all }

    /// Nil if the copy gave no proof. Blocks until it has ended.
    private static func decoderSafety(of kind: any Entity.Type) -> DecoderSafety? {
        let safety = Mutex<DecoderSafety?>(nil)
        let ended = DispatchSemaphore(value: 0)
        ForkedTrial.run(3) { step in
            switch step {
            case 0: _ = KindForm(kind)
            case 1: _ = Schema.forExpressions(kind)
            default: _ = kind.declaresUpgrade
            }
        } completion: { end, _ in
            let proven: DecoderSafety? =
                switch end {
                case .survived: .all
                case .ended(let count, isProof: true): [.nothing, .form, .schemas][count]
                case .ended, .impossible: nil
                }
            safety.withLock { $0 = proven }
            ended.signal()
        }
        ended.wait()
        return safety.withLock { $0 }
    }
}
