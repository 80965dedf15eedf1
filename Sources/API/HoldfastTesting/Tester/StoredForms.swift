internal import Foundation
internal import HoldfastEntities
internal import HoldfastJSON
internal import HoldfastSchemas

/// The file of `checkSchema`.
struct StoredForms {
    private var versions: [UInt32: Form] = [:]
    /// Nil if a release before 0.8 recorded the file.
    var commands: RecordedCommands?
    /// Nil in a file without them, which stays valid.
    var responses: RecordedResponses?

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
                    "no schema can be derived for the \(state == [:] ? "state" : "events") of “\(E.kind)”, so changes "
                        + "cannot be checked. That happens if a type is coded by hand, or has a required `Duration`, "
                        + "`TimeZone` or range. Test stored JSON with `EntityTester(stored:by:)` instead")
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

        /// The most detailed schemas that were recorded.
        var fullState: JSONValue { detailedState ?? state }
        var fullEvent: JSONValue { detailedEvent ?? event }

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
                ?? detailedState?.withoutCaseNames.difference(from: own.fullState.withoutCaseNames, at: "the state")
                ?? detailedEvent?.withoutCaseNames.difference(from: own.fullEvent.withoutCaseNames, at: "an event")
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
        commands = try json["commands"].map { try RecordedCommands($0, path: path) }
        responses = try json["responses"].map { try RecordedResponses($0, path: path) }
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
        var fields: JSONObject = ["versions": .object(JSONObject(members))]
        if let commands { fields["commands"] = commands.json }
        if let responses { fields["responses"] = responses.json }
        try Data(JSONValue.object(fields).serializedForPeople() + [UInt8(ascii: "\n")]).write(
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

    /// The name of a case with an integer raw value is not stored, so renaming it needs no new version.
    fileprivate var withoutCaseNames: JSONValue {
        if let array { return JSONValue.array(array.map(\.withoutCaseNames)).sorted }
        guard let members = object?.members else { return self }
        return .object(
            JSONObject(members.filter { $0.key != Schema.caseNames }.map { ($0.key, $0.value.withoutCaseNames) }))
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
