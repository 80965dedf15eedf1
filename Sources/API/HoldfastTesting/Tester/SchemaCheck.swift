internal import Foundation
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastSchemas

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
    /// longer hold what it could before, such as an enum without one of its cases or a narrower number.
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
        if let newest = forms.newest, newest > E.version {
            throw EntityFlaw(
                .schema,
                "the kind “\(E.kind)” is of version \(E.version), and \(path) knows version \(newest): a version never goes down"
            )
        }
        if isRecording {
            let checksValues = forms[E.version]?.checksValues ?? (E.version > 1)
            forms[E.version] = own
            forms[E.version]?.checksValues = checksValues
            try forms.write(to: path)
        }
        let record = "run `HOLDFAST_RECORD_SCHEMAS=1 swift test`, and check the file in"
        guard let recorded = forms[E.version] else {
            throw EntityFlaw(
                .schema, "\(path) does not have version \(E.version) of the kind “\(E.kind)” yet: \(record)")
        }
        if let difference = recorded.difference(from: own) {
            throw EntityFlaw(
                .schema,
                """
                \(difference), and the kind “\(E.kind)” is still of version \(E.version). Raise `version`, say in `upcasts` how older events read now, and \(record). \
                If nothing has been stored by version \(E.version) yet, that last step is all.
                """)
        }
        try checkEvents(of: forms, path)
        for (version, form) in forms.all where version < E.version {
            let checksValues = forms.all.first { $0.key > version }?.value.checksValues ?? false
            let unread =
                try unreadInEvents(of: form, version, path, checksValues: checksValues)
                + unreadInStates(of: form, version)
            guard let field = unread.first else { continue }
            throw EntityFlaw(
                .schema,
                "\(field.source.rawValue)s of version \(version) can have the field “\(field.path)”, which version "
                    + "\(E.version) does not read, so its value would be ignored. \(field.advice(for: E.version))")
        }
    }

    /// The recorded examples are not enough, because they omit optional fields and their collections are empty.
    private static func unreadInEvents(of form: StoredForms.Form, _ version: UInt32, _ path: String, checksValues: Bool)
        throws(EntityFlaw) -> [UnreadField]
    {
        let coder = JSONCoder<E.Event>()
        var unread: [UnreadField] = []
        let schema = form.detailedEvent ?? form.event
        let samples = form.examples + SchemaSamples.all(of: schema, known: form.examples)
        // An upcast that computes with integers could trap on values that were never stored.
        let computed = samples.filter { changesIntegers(of: $0, version) }.map { $0.object?.keys.first }
        let limits = SchemaSamples.all(of: schema, known: form.examples, integers: SchemaSamples.integerLimits)
        for event in samples + limits.filter({ !computed.contains($0.object?.keys.first) }) {
            do throws(JSONError) {
                unread += try E.unreadFields(inEvent: E.upcasts.upcast(event.serialized(), of: version), by: coder)
            } catch {
                guard checksValues, SchemaSamples.isWellTyped(event), isCausedByType(error, schema) else { continue }
                throw EntityFlaw(
                    .schema,
                    "version \(version) can store events such as \(event), and version \(E.version) cannot read that: "
                        + "\(error). Convert it in `upcasts`, or add a real example with these fields to \(path). "
                        + "If such a value was never stored, throw an error for it in an upcast")
            }
        }
        return unread
    }

    private static func changesIntegers(of event: JSONValue, _ version: UInt32) -> Bool {
        let parts = try? E.upcasts.upcast(event.serialized(), of: version).map { try JSONValue.parse($0) }
        return SchemaSamples.integers(in: .array(parts ?? [])) != SchemaSamples.integers(in: event)
    }

    /// The application's own validation may reject a made-up value, but the new types must hold all that the old ones did.
    private static func isCausedByType(_ error: JSONError, _ schema: JSONValue) -> Bool {
        guard error.code == .invalidValue else { return [.missing, .typeMismatch, .outOfRange].contains(error.code) }
        // Only the message distinguishes an unknown case of an enum from a failed validation.
        let message = error.reason
        if message.contains("expected one key that names a case") { return true }
        return message.contains("Cannot initialize")
            && SchemaSamples.rawValues(in: schema).contains { message.hasSuffix(" value \($0)") }
    }

    /// A state that `upgrade` does not convert is rebuilt from its events, so its fields do not matter.
    private static func unreadInStates(of form: StoredForms.Form, _ version: UInt32) -> [UnreadField] {
        let coder = JSONCoder<E>()
        let states = SchemaSamples.all(of: form.detailedState ?? form.state).compactMap(\.object)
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
                    "version \(version) stores events such as \(event), and version \(E.version) cannot read that: \(error). Say in `upcasts` how it reads now"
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

/// The file of `checkSchema`.
private struct StoredForms {
    private var versions: [UInt32: Form] = [:]

    /// The form of what a version of a kind stores.
    struct Form {
        var state: JSONValue
        var event: JSONValue
        /// As `Schema.detailed`. Nil if that adds nothing, or if a release before 0.7 recorded the form.
        var detailedState: JSONValue?
        var detailedEvent: JSONValue?
        /// An example of each event, as in the journal.
        var examples: [JSONValue]
        /// Whether every value of the previous version's events must be readable. It is false if a release before 0.7
        /// recorded this version, because a narrower type that passed then may have been right for the stored data.
        var checksValues = false

        init<E: Entity>(_: E.Type) throws {
            state = Schema.of(E.self).sorted
            event = Schema.of(E.Event.self).sorted
            let detailed = (state: Schema.detailed(E.self).sorted, event: Schema.detailed(E.Event.self).sorted)
            if detailed.state != state { detailedState = detailed.state }
            if detailed.event != event { detailedEvent = detailed.event }
            guard state != [:], event != [:] else {
                throw EntityFlaw(
                    .schema,
                    "the \(state == [:] ? "state" : "events") of “\(E.kind)” are coded by hand, so no change of their form can be seen here: test them on stored JSON, with `EntityTester(stored:by:)`"
                )
            }
            let coder = JSONCoder<E.Event>()
            examples = try Schema.examples(of: E.Event.self).map { try JSONValue.parse(coder.encode($0)) }
        }

        init?(_ json: JSONValue) {
            guard let state = json["state"], let event = json["event"], let examples = json["examples"]?.array else {
                return nil
            }
            self.state = state
            self.event = event
            self.examples = examples
            detailedState = json["detailedState"]
            detailedEvent = json["detailedEvent"]
            checksValues = json["checksValues"] == true
        }

        var json: JSONValue {
            var fields: JSONObject = ["state": state, "event": event, "examples": .array(examples)]
            if let detailedState { fields["detailedState"] = detailedState }
            if let detailedEvent { fields["detailedEvent"] = detailedEvent }
            if checksValues { fields["checksValues"] = true }
            return .object(fields)
        }

        /// The first difference of the current form; nil if there is none.
        func difference(from own: Form) -> String? {
            state.difference(from: own.state, at: "the state") ?? event.difference(from: own.event, at: "an event")
                ?? detailedState?.difference(from: own.detailedState ?? own.state, at: "the state")
                ?? detailedEvent?.difference(from: own.detailedEvent ?? own.event, at: "an event")
        }
    }

    /// Empty if the file does not exist.
    init(path: String) throws {
        guard let data = FileManager.default.contents(atPath: path) else { return }
        let json: JSONValue
        do throws(JSONError) { json = try JSONValue.parse(Array(data)) } catch {
            throw EntityFlaw(.schema, "\(path) is no JSON: \(error)")
        }
        for member in json["versions"]?.object?.members ?? [] {
            guard let version = UInt32(member.key), let form = Form(member.value) else {
                throw EntityFlaw(
                    .schema, "\(path) has a version “\(member.key)” that is not as `checkSchema` writes it")
            }
            versions[version] = form
        }
    }

    subscript(version: UInt32) -> Form? {
        get { versions[version] }
        set { versions[version] = newValue }
    }

    var newest: UInt32? { versions.keys.max() }

    /// Oldest first.
    var all: [(key: UInt32, value: Form)] { versions.sorted { $0.key < $1.key } }

    var examples: [(event: JSONValue, version: UInt32)] {
        all.flatMap { version, form in form.examples.map { ($0, version) } }
    }

    func write(to path: String) throws {
        let members = all.map { ("\($0.key)", $0.value.json) }
        let json: JSONValue = ["versions": .object(JSONObject(members))]
        try Data(json.serializedForPeople() + [UInt8(ascii: "\n")]).write(
            to: URL(fileURLWithPath: path), options: .atomic)
    }
}

extension JSONValue {
    /// A schema in a fixed order, whatever the order of a type's members and cases.
    fileprivate var sorted: JSONValue {
        switch self {
        case .object(let object):
            .object(JSONObject(object.members.sorted { $0.key < $1.key }.map { ($0.key, $0.value.sorted) }))
        case .array(let elements): .array(elements.map(\.sorted).sorted { $0.description < $1.description })
        default: self
        }
    }

    /// The first difference of `current` from this schema, as text; nil if there is none.
    fileprivate func difference(from current: JSONValue, at path: String) -> String? {
        guard self != current else { return nil }
        // A member's name is a better message than its requirements.
        if let old = parts, let new = current.parts {
            if let added = new.keys.first(where: { old[$0] == nil }) { return "\(path) has a new “\(added)”" }
            for part in old.members {
                guard let now = new[part.key] else { return "\(path) has no “\(part.key)” any more" }
                if let difference = part.value.difference(from: now, at: "“\(part.key)” of \(path)") {
                    return difference
                }
            }
        }
        return "\(path) was \(self) and is \(current)"
    }

    /// The schemas of an object's members, or of an enum's cases, by name.
    private var parts: JSONObject? {
        guard let cases = self["oneOf"]?.array else { return self["properties"]?.object }
        var parts = JSONObject()
        for member in cases.flatMap({ $0["properties"]?.object?.members ?? [] }) { parts[member.key] = member.value }
        return parts
    }
}
