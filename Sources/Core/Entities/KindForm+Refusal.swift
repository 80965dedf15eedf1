/// Decides whether a program's code of a kind may follow the code that has served it. Nodes and `check` both ask here.
extension KindForm {
    /// Why this code would change what `old` has stored, and how to correct it; nil if it may take over.
    /// - Parameter isVersionNewlyRead: the program's `version` has a type that release 0.11 ignored.
    package func refusal(after old: KindForm, upcasts: Upcasts, isVersionNewlyRead: Bool = false) -> String? {
        let isRaised = version > old.version
        if isRaised, isVersionNewlyRead, old.meanings == nil, members == old.members || !upcasts.valueChanges.isEmpty {
            return "release 0.11 ignored a `version` of this type, and stored the events as version \(old.version). If "
                + "it ran this version, declare `version = \(old.version)`, and remove the upcasts that were ignored. "
                + "If you have raised it since, write `version: UInt32`"
        }
        if let loss = unreadEvents(of: old, through: upcasts) {
            let raise = isRaised ? "" : "raise `version`, and "
            return "it cannot read all events of version \(old.version), as \(loss). Take that back, or \(raise)"
                + "convert them in `upcasts`"
        }
        // The same omissions may go on, as refusing them would stop an application that has not changed.
        let tolerated = id == old.id ? old.meanings?.omitted ?? meanings?.omitted ?? [] : []
        if let omission, meanings?.omitted.allSatisfy(tolerated.contains) == false { return omission }
        guard let own = meanings, let recorded = old.meanings else { return nil }

        if let lost = recorded.upcasts.first(where: { !own.upcasts.contains($0) }) {
            return "it lacks the upcast \(lost). Keep all upcasts, as stored events are never rewritten"
        }
        let changed = changedPaths(from: old)
        for (path, value) in recorded.initial.sorted(by: { $0.key < $1.key }) {
            guard let new = own.initial[path], new != value,
                !changed.contains(where: { respells(value, at: path, by: $0, from: old) })
            else { continue }
            let values = value.hasPrefix("#") || new.hasPrefix("#") ? "" : " from \(value) to \(new)"
            return "the initial value of \(path) changed\(values), which would change existing entities too. Keep it, "
                + "and give new entities the difference with an event"
        }
        // A new version rebuilds the states.
        guard !isRaised else { return nil }
        let added = own.upcasts.first { !recorded.upcasts.contains($0) }.map { "its upcast \($0) is new" }
        return (movedCase(below: "state", from: old) ?? added).map { "\($0). Raise `version`" }
    }

    /// Whether a change of the schema can give an unchanged value other JSON. Other cases of an enum cannot.
    private func respells(_ json: String, at path: String, by changed: String, from old: KindForm) -> Bool {
        guard "\(changed).".hasPrefix(path + ".") else { return false }
        guard (members[changed] ?? old.members[changed]) == Self.enumCase else { return true }
        let name = changed.split(separator: ".").last ?? ""
        return members[changed] == nil && (json.hasPrefix("#") || json.split { "\"{}[]:,".contains($0) }.contains(name))
    }

    /// What to do about the properties that the state's coding omits; nil if it omits none.
    package var omission: String? {
        guard let omitted = meanings?.omitted, !omitted.isEmpty else { return nil }
        let names = omitted.map { "“\($0)”" }.joined(separator: ", ")
        return
            "the coding of its state omits \(omitted.count == 1 ? "the property" : "at least one of the properties") "
            + "\(names), whose value is lost at each restart. Add it to `CodingKeys`, or list it in `static let "
            + "unstoredProperties` if that is intended"
    }
}

extension [Upcast] {
    /// As `KindForm.Meanings.upcasts`.
    package var summaries: [String] {
        var counts: [String: Int] = [:]
        return map { upcast in
            let action =
                switch upcast.body {
                case .rename: "rename"
                case .change: "change"
                case .split: "split"
                case .drop: "drop"
                case .renameField: "renameField"
                case .dropField: "dropField"
                }
            let summary = "\(action) of “\(upcast.name)” in version \(upcast.version)"
            counts[summary, default: 0] += 1
            return counts[summary] == 1 ? summary : "\(summary) (number \(counts[summary, default: 0]))"
        }.sorted()
    }
}
