internal import HoldfastEngine
package import HoldfastEntities
internal import HoldfastSchemas
package import HoldfastShards
internal import Synchronization

extension KindRuntime {
    private static let forms = Mutex<[ObjectIdentifier: KindForm]>([:])

    /// The runtimes of kinds, with the forms of those that an application can change.
    package static func withForms(_ kinds: [any Entity.Type]) async -> [KindRuntime] {
        var runtimes = kinds.map { KindRuntime($0) }
        for (place, runtime) in runtimes.enumerated() where !runtime.isSteady && !StableName.isReserved(runtime.name) {
            runtimes[place].form = await form(of: runtime.entity)
        }
        return runtimes
    }

    /// Deriving a form feeds made-up values to the application's decoders. They may trap, so a forked copy goes first.
    private static func form(of kind: any Entity.Type) async -> KindForm {
        if let known = forms.withLock({ $0[ObjectIdentifier(kind)] }) { return known }
        let end = await withCheckedContinuation { continuation in
            ForkedTrial.run(
                1, { _ in _ = KindForm(kind) }, completion: { end, _ in continuation.resume(returning: end) })
        }
        let form = KindForm(kind, runsDecoders: end != .ended(after: 0, isProof: true))
        forms.withLock { $0[ObjectIdentifier(kind)] = form }
        return form
    }
}
