package import HoldfastEntities
import HoldfastJSON
internal import HoldfastPrimitives

/// The `KindForm`s that have served a shard. They identify the code that made a stored state (hazard foreign-state).
///
/// A version's number belongs to the first form that served under it. Any other form stores its states under its id
/// instead, so that no program mistakes another's states for its own.
package struct ShardForms: Codable, Hashable, Sendable {
    /// Nil until an owner records one, which needs format 3.
    package private(set) var newest: KindForm?
    private var served: [Served] = []
    /// The forms that have stored states on this replica, even if they never served.
    private var run: [Served] = []
    /// Whether states of several forms of one version may be stored. Concerns this replica only.
    package fileprivate(set) var isMixed = false

    private struct Served: Codable, Hashable, Sendable {
        var version: UInt32
        var id: UInt32
        /// The id of an earlier form with the same members of the state.
        var stateOf: UInt32?
    }

    package init() {}

    /// As of a checkpoint.
    package init(meta: [UInt8]) { self = (try? ShardMeta(json: meta))?.forms ?? ShardForms() }

    /// Applies the metadata of a record without an entity.
    /// - Returns: whether it activates a form.
    @discardableResult
    package mutating func follow(metadata: [UInt8]) -> Bool {
        guard !metadata.isEmpty, let form = (try? JSON.decode([String: KindForm].self, from: metadata))?["form"] else {
            return false
        }
        if !served.contains(where: { $0.id == form.id }) {
            served.append(Served(version: form.version, id: form.id, stateOf: stateID(of: form)))
        }
        newest = form
        return true
    }

    /// The serving form, if the program has another one under the same version.
    package func other(than runtime: KindRuntime) -> KindForm? {
        guard let own = runtime.form, let newest, newest.version == own.version, newest.id != own.id else { return nil }
        return newest
    }

    /// Why the program's code must not take over; nil if it may, or is older than the serving code.
    /// - Parameter version: the serving one. If it is newer than the form, an operator has activated it.
    package func refusal(of runtime: KindRuntime, serving version: UInt32) -> String? {
        guard let own = runtime.form, let newest, own.version >= version,
            own.version > version || newest.version == version
        else { return nil }
        return own.refusal(after: newest, upcasts: runtime.upcasts, isVersionNewlyRead: runtime.isVersionNewlyRead)
    }

    /// Whether this program's code made a state with that code id.
    package func isOwn(_ codeID: UInt32, _ runtime: KindRuntime) -> Bool {
        guard let own = runtime.form else { return codeID == runtime.version }
        guard codeID != own.id else { return true }
        guard codeID == own.version else { return false }
        let first = firstID(of: codeID)
        return first == nil || first == own.id
    }

    /// Whether a form of this program's version, with the same members of the state, made a state with that code id.
    func hasOwnMembers(_ codeID: UInt32, _ runtime: KindRuntime) -> Bool {
        guard let own = runtime.form.flatMap(stateID(of:)) else { return false }
        return stateID(firstID(of: codeID) ?? codeID) == own
    }

    /// Equal for forms that are known to have the same members of the state.
    private func stateID(_ formID: UInt32) -> UInt32? { served.first { $0.id == formID }.map { $0.stateOf ?? $0.id } }

    private func stateID(of form: KindForm) -> UInt32? {
        stateID(form.id) ?? newest.flatMap { form.hasState(of: $0) ? stateID($0.id) : nil }
    }

    /// The version of the code that made a state with that code id.
    package func version(of codeID: UInt32) -> UInt32 { (served + run).first { $0.id == codeID }?.version ?? codeID }

    fileprivate mutating func codeID(of runtime: KindRuntime) -> UInt32 {
        guard let own = runtime.form, newest != nil, firstID(of: own.version) != own.id else { return runtime.version }
        if !run.contains(where: { $0.id == own.id }) { run.append(Served(version: own.version, id: own.id)) }
        return own.id
    }

    fileprivate func hasRival(of own: KindForm) -> Bool {
        served.contains { $0.version == own.version && $0.id != own.id }
    }

    private func firstID(of version: UInt32) -> UInt32? { served.first { $0.version == version }?.id }
}

extension ShardMachine {
    /// Call it after a change of `runtime`, `version` or `forms`.
    mutating func compareCode() {
        refusal = forms.refusal(of: runtime, serving: version)
        makesStates = !runtime.isAbsent && refusal == nil
        if !makesStates { mayHavePlaceholders = true }
        runsServingCode = version == runtime.version && forms.other(than: runtime) == nil && refusal == nil
        codeID = forms.codeID(of: runtime)
        if let own = runtime.form, forms.hasRival(of: own) { forms.isMixed = true }
    }
}
