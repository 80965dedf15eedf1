internal import Foundation
internal import HoldfastEntities
internal import HoldfastJSON

extension EntityTester {
    /// Compares the form of the kind's stored data with a file under version control, `KIND.schema.json` in the folder
    /// above the test's.
    ///
    /// ```swift
    /// @Test func `what is stored keeps its form, or has a new version`() throws { try EntityTester<BankAccount>.checkSchema() }
    /// ```
    /// It fails, with instructions, if the state or an event has another form than the file has for the kind's version.
    /// `HOLDFAST_RECORD_SCHEMAS=1 swift test` writes the current form into the file. The file keeps the forms of earlier
    /// versions, with an example of each event: the current code must read them all, and every change in `upcasts` must
    /// concern an event that existed. The examples are generated from the types; replace them by real ones if an upcast
    /// needs that.
    ///
    /// It also fails if an earlier version stored a field that the current code neither reads nor removes in `upcasts`
    /// or `upgrade`. To give up a field of an event on purpose, add `Upcast.dropField`. It fails as well if a type can no
    /// longer hold what it could before, such as an enum without one of its cases or a narrower number, and if an
    /// enum's integer raw values have moved to other cases.
    ///
    /// The file also keeps examples of every command, reply and refusal, and the current code must read them all,
    /// because they can outlive the code that wrote them. If no example can be made up, the check fails until you add a
    /// real one. A file of a release before 0.8 has none until you record it again, and only gets a warning if it would
    /// need a real example.
    ///
    /// Changes are not noticed in types that check or encode their values themselves.
    /// - Parameter file: of the test.
    /// - Throws: ``EntityFlaw``
    public static func checkSchema(file: String = #filePath) throws {
        let folder = URL(fileURLWithPath: file).deletingLastPathComponent().deletingLastPathComponent()
        let isRecording = isOn(ProcessInfo.processInfo.environment["HOLDFAST_RECORD_SCHEMAS"] ?? "")
        try checkSchema(at: folder.appendingPathComponent("\(E.kind).schema.json").path, isRecording: isRecording)
    }

    static func isOn(_ setting: String) -> Bool { !["", "0", "false", "no", "off"].contains(setting.lowercased()) }

    static func checkSchema(at path: String, isRecording: Bool) throws {
        if let flaw = E.flawOfKind { throw EntityFlaw(.schema, flaw) }
        var forms = try StoredForms(path: path)
        let own = try StoredForms.Form(E.self)
        if let newest = forms.newest, newest > E.versionNumber {
            throw EntityFlaw(
                .schema,
                "the kind “\(E.kind)” is of version \(E.versionNumber), and \(path) knows version \(newest): a version never goes down"
            )
        }
        if isRecording {
            let isOfEarlierRelease = forms.newest != nil && forms.commands == nil
            let checksValues = forms[E.versionNumber]?.checksValues ?? (E.versionNumber > 1)
            forms[E.versionNumber] = own
            forms[E.versionNumber]?.checksValues = checksValues
            if forms.commands == nil { forms.commands = RecordedCommands() }
            forms.commands?.add(E.self)
            if forms.responses == nil { forms.responses = RecordedResponses() }
            forms.responses?.add(E.self)
            // Such a file has no real examples yet, and recording it must not fail for that.
            if isOfEarlierRelease,
                forms.commands?.gap(E.self, path: path) != nil || forms.responses?.gap(E.self, path: path) != nil
            {
                (forms.commands, forms.responses) = (nil, nil)
                print(
                    "warning: \(path) does not cover commands and responses, because some need a real example. To "
                        + "cover them, add \"commands\": {} to the file, and record it again")
            }
            try forms.write(to: path)
        }
        let record = "run `HOLDFAST_RECORD_SCHEMAS=1 swift test`, and check the file in"
        guard let recorded = forms[E.versionNumber] else {
            throw EntityFlaw(
                .schema, "\(path) does not have version \(E.versionNumber) of the kind “\(E.kind)” yet: \(record)")
        }
        if let difference = recorded.difference(from: own) {
            throw EntityFlaw(
                .schema,
                """
                \(difference), and the kind “\(E.kind)” is still of version \(E.versionNumber). \
                Raise it, \
                say in `upcasts` how older events read now, and \(record). \
                If nothing has been stored by version \(E.versionNumber) yet, that last step is all.
                """)
        }
        try checkEvents(of: forms, path)
        for (version, form) in forms.all { try checkCaseNumbers(of: form, version, own: own) }
        for (version, form) in forms.all where version < E.versionNumber {
            let checksValues = forms.all.first { $0.key > version }?.value.checksValues ?? false
            let unread =
                try unreadInEvents(of: form, version, path, own: own, checksValues: checksValues)
                + unreadInStates(of: form, version)
            guard let field = unread.first else { continue }
            throw EntityFlaw(
                .schema,
                "\(field.source.rawValue)s of version \(version) can have the field “\(field.path)”, which version "
                    + "\(E.versionNumber) does not read, so its value would be ignored. \(field.advice(for: E.versionNumber))"
            )
        }
        try forms.commands?.check(E.self, path: path)
        try forms.responses?.check(E.self, path: path)
        if let name = forms.commands?.add(E.self).first ?? forms.responses?.add(E.self).first {
            throw EntityFlaw(.commandSchema, "the command “\(name)” of “\(E.kind)” is new or has changed: \(record)")
        }
        if let gap = forms.commands?.gap(E.self, path: path) ?? forms.responses?.gap(E.self, path: path) {
            throw EntityFlaw(.commandSchema, gap)
        }
    }

    /// The recorded examples are not enough, because they omit optional fields and their collections are empty.
    private static func unreadInEvents(
        of form: StoredForms.Form, _ version: UInt32, _ path: String, own: StoredForms.Form, checksValues: Bool
    )
        throws(EntityFlaw) -> [UnreadField]
    {
        let coder = JSONCoder<E.Event>()
        var unread: [UnreadField] = []
        let schema = form.fullEvent
        let samples = form.examples + SchemaSamples.all(of: schema, known: form.examples)
        // An upcast that computes with integers could trap on values that were never stored.
        let computed = samples.filter { changesIntegers(of: $0, version) }.map { $0.object?.keys.first }
        let limits = SchemaSamples.all(of: schema, known: form.examples, integers: SchemaSamples.integerLimits)
        for event in samples + limits.filter({ !computed.contains($0.object?.keys.first) }) {
            do throws(JSONError) {
                unread += try E.unreadFields(inEvent: E.upcasts.upcast(event.serialized(), of: version), by: coder)
            } catch {
                guard checksValues, SchemaSamples.isWellTyped(event),
                    isCausedByType(error, enums(in: event, of: version, own: own))
                else { continue }
                throw EntityFlaw(
                    .schema,
                    "version \(version) can store events such as \(event), and version \(E.versionNumber) cannot read that: "
                        + "\(error). Convert it in `upcasts`, or add a real example with these "
                        + "fields to \(path). "
                        + "If such a value was never stored, throw an error for it in an upcast")
            }
        }
        return unread
    }

    private static func changesIntegers(of event: JSONValue, _ version: UInt32) -> Bool {
        SchemaSamples.integers(in: .array(upcast(event, of: version))) != SchemaSamples.integers(in: event)
    }

    /// The application's own validation may reject a made-up value, but the new types must hold all that the old ones did.
    private static func isCausedByType(_ error: JSONError, _ enums: [EnumUse]) -> Bool {
        [.missing, .typeMismatch, .outOfRange].contains(error.code) || enums.contains { !$0.isKnown }
    }

    /// Reordering the cases of an enum with integer raw values keeps its schema, but changes what stored values mean.
    private static func checkCaseNumbers(of form: StoredForms.Form, _ version: UInt32, own: StoredForms.Form)
        throws(EntityFlaw)
    {
        let inEvents = SchemaSamples.all(of: form.fullEvent, known: form.examples).compactMap { event in
            EnumUse.confusion(
                of: EnumUse.all(in: event, of: form.fullEvent), with: enums(in: event, of: version, own: own))
        }
        let inStates = SchemaSamples.all(of: form.fullState).compactMap { state -> String? in
            guard let old = state.object, let new = version < E.versionNumber ? try? E.upgrade(old, from: version) : old
            else { return nil }
            return EnumUse.confusion(
                of: EnumUse.all(in: state, of: form.fullState), with: EnumUse.all(in: .object(new), of: own.fullState))
        }
        guard let confusion = (inEvents + inStates).first else { return }
        throw EntityFlaw(
            .schema,
            "version \(version) stores \(confusion). Give the cases their earlier raw values explicitly, or convert "
                + "the stored numbers in a new version")
    }

    /// The enums of a stored event, as the current code sees them.
    private static func enums(in event: JSONValue, of version: UInt32, own: StoredForms.Form) -> [EnumUse] {
        upcast(event, of: version).flatMap { EnumUse.all(in: $0, of: own.fullEvent) }
    }

    /// Empty if an upcast throws.
    private static func upcast(_ event: JSONValue, of version: UInt32) -> [JSONValue] {
        (try? E.upcasts.upcast(event.serialized(), of: version).map { try JSONValue.parse($0) }) ?? []
    }

    /// A state that `upgrade` does not convert is rebuilt from its events, so its fields do not matter.
    private static func unreadInStates(of form: StoredForms.Form, _ version: UInt32) -> [UnreadField] {
        let coder = JSONCoder<E>()
        let states = SchemaSamples.all(of: form.fullState).compactMap(\.object)
        return states.compactMap { try? E.upgrade($0, from: version) }.flatMap {
            E.unreadFields(inState: $0, by: coder)
        }
    }

    /// Today's code must read what every version has written.
    private static func checkEvents(of forms: StoredForms, _ path: String) throws(EntityFlaw) {
        let coder = JSONCoder<E.Event>()
        let events = forms.examples
        for (event, version) in events {
            do throws(JSONError) { _ = try E.read(event.serialized(), of: version, by: coder) } catch {
                throw EntityFlaw(
                    .schema,
                    "version \(version) stores events such as \(event), and version \(E.versionNumber) cannot read that: \(error). "
                        + "Say in `upcasts` how it reads now. "
                        + "If such a value was never stored, replace the example in \(path) by a real one"
                )
            }
        }
        // If the first versions are unknown, so are their events.
        guard forms[1] != nil, let unused = E.upcasts.unused(by: events).first else { return }
        throw EntityFlaw(
            .schema, "`upcasts` changes the event \(unused), and no version before that has such an event, says \(path)"
        )
    }
}
