internal import HoldfastJSON
internal import HoldfastProtocol

/// Writes the client in Python.
struct PythonSource {
    let client: TypedClient

    var text: String {
        var lines = [
            "# A typed client of \(Words.quoted(client.program)), made by its command `client python`: do not edit it, make it again."
        ]
        lines.append(pythonClient)
        lines +=
            ["", "class _Filters(TypedDict, total=False):"] + ListParameter.filters.map { "    \($0.rawValue): str" }
            + [""]
        for declaration in client.declarations { lines += [""] + declare(declaration) + [""] }
        for kind in client.kinds { lines += [""] + preparer(kind) + ["", ""] + entity(kind) + [""] }
        if client.hasLedgers { lines += ["", pythonReservations] }
        lines += ["", "class Client(Cluster):", "    \"\"\"The entities of the program.\"\"\""]
        var names = UniqueNames(reserved: Self.keywords)
        // A member named `property` hides the decorator from all members after it.
        let members = client.kinds.map { (name: names.claim(Words.snake($0.name)), kind: $0) }
        lines += ["", "    \(names.claim("batch")) = Cluster._batch"]
        lines.append("    \(names.claim("atomic")) = Cluster._atomic")
        lines.append("    \(names.claim("close")) = Cluster._close")
        if client.hasLedgers { lines += ["reserve", "open_reservation"].map { "    \(names.claim($0)) = _\($0)" } }
        for (name, kind) in members.filter({ $0.name != "property" }) + members.filter({ $0.name == "property" }) {
            lines += [
                "", "    @property",
                "    def \(name)(self) -> Kind[\(kind.type), \(type(kind.state)), \(type(kind.event))]:",
            ]
            lines.append("        return Kind(self, \(Words.quoted(kind.name)), \(kind.type))")
        }
        return lines.joined(separator: "\n") + "\n"
    }

    /// The methods for a kind's messages. They get their names first, so that those of the client give way to them.
    private func methods(of kind: TypedClient.Kind) -> (
        messages: [(name: String, message: TypedClient.Message)], names: UniqueNames
    ) {
        var names = UniqueNames(reserved: Self.keywords.union(["state"]))
        let messages = kind.messages.map { (names.claim(Words.snake($0.name)), $0) }
        return (messages, names)
    }

    private func parameters(of message: TypedClient.Message) -> String {
        let body = type(message.body)
        let options = "key: str | None = None, if_revision: int | None = None"
        guard let form = message.shortForm else {
            return "self, body: " + body + (message.isBodyNeeded ? "" : " | None = None")
                + (message.isQuery ? "" : ", *, " + options)
        }
        // Programs may pass `body` by name, so that parameter stays, and the amount needs a default.
        let amount = "\(form.field): int | \(body)" + (form.hasDefault ? " = _OMITTED" : " | None = None")
        let limits =
            form.hasLimits
            ? "min: int | None = None, max: int | None = None, expires_in: _Seconds | None = None, per: _Period | None = None, "
            : ""
        return
            "self, \(amount), *, \(limits)\(form.hasNote ? "note: str | None = None, " : "")body: \(body) | None = \(form.hasDefault ? "_OMITTED" : "None"), \(options)"
    }

    /// The expressions that make a message's name and body from its parameters.
    private func arguments(of message: TypedClient.Message, to kind: TypedClient.Kind) -> String {
        let name = Words.quoted(message.name)
        guard let form = message.shortForm else {
            // A node rejects a missing body that it needs. In a batch, that fails only its own command.
            return name + (message.isBodyObject && !message.isBodyNeeded ? ", _optional_body(body)" : ", body")
        }
        let limits =
            (form.hasLimits ? ", min=min, max=max, expiresIn=expires_in, per=per" : "")
            + (form.hasNote ? ", note=note" : "")
        if form.hasDefault { return "*_increment(\(Words.quoted(kind.name)), \(form.field), body\(limits))" }
        return "\(name), _amount_body(\(Words.quoted(form.field)), \(form.field), body\(limits))"
    }

    private func result(of message: TypedClient.Message) -> String {
        message.isQuery ? type(message.reply) : "Receipt[\(type(message.reply))]"
    }

    private func preparer(_ kind: TypedClient.Kind) -> [String] {
        let get = kind.builtIn == nil ? [] : ["", "    def get(self) -> Prepared[int]:", "        return self._get()"]
        return ["class _\(kind.type)Preparer(_Preparer):", "    \"\"\"For batches of the kind `\(kind.name)`.\"\"\""]
            + methods(of: kind).messages.flatMap { method, message -> [String] in
                let arguments = arguments(of: message, to: kind)
                let call = message.isQuery ? "_ask(\(arguments))" : "_send(\(arguments), key, if_revision)"
                return [
                    "", "    def \(method)(\(parameters(of: message))) -> Prepared[\(result(of: message))]:",
                    "        return self.\(call)",
                ]
            } + get
    }

    private func entity(_ kind: TypedClient.Kind) -> [String] {
        var (messages, names) = methods(of: kind)
        // These come first, as a method named `property` or `str` would hide what they need.
        var lines = [
            """
            class \(kind.type)(Entity[\(type(kind.state))]):
                \"""One entity of the kind `\(kind.name)`.\"""

                @property
                def \(names.claim("prepare"))(self) -> _\(kind.type)Preparer:
                    \"""Its commands and queries, for a batch.\"""
                    return _\(kind.type)Preparer(self._requests)

                def \(names.claim("events"))(self, *, after: int = 0) -> Iterator[\(recorded(kind))]:
                    \"""Its events up to now, after a revision or from the first one on.\"""
                    return self._events(after)

                def \(names.claim("erase"))(self, *, key: str | None = None) -> Erased:
                    \"""Erases its state and events on all nodes.\"""
                    return self._erase(key)
            """
        ]
        for (method, message) in messages {
            let options = message.isQuery ? "*, is_local: bool = False" : "wait: int | None = None"
            let reply = result(of: message)
            lines += ["", "    def \(method)(\(parameters(of: message)), \(options)) -> \(reply):"]
            if let refusal = message.refusal {
                let summary = message.shortForm.map { $0.summary + " " } ?? ""
                lines.append(
                    "        \"\"\"\(summary)The refusal is \(type(refusal).replacing("\"", with: "'")).\"\"\"")
            }
            if message.isQuery {
                lines.append("        reply: \(reply) = self._ask(\(arguments(of: message, to: kind)), is_local)")
                lines.append("        return reply")
            } else {
                lines.append("        return self._send(\(arguments(of: message, to: kind)), key, if_revision, wait)")
            }
        }
        if let builtIn = kind.builtIn {
            lines.append(
                """

                    def get(self, *, is_local: bool = False) -> int:
                        \"""The balance.\"""
                        return self.balance(is_local=is_local)\(builtIn == .ledger ? #"["balance"]"# : "")

                    def ttl(self) -> int | None:
                        \"""The seconds until the balance returns to 0, rounded up. None if no window is running.\"""
                        return self._ttl("\(builtIn.timer)")
                """)
        }
        return lines
    }

    /// The type of one entity's events.
    private func recorded(_ kind: TypedClient.Kind) -> String {
        guard case .events(let events) = client.declarations.first(where: { .named($0.name) == kind.event })?.content
        else { return "Any" }
        return choices(events, of: "Recorded").joined(separator: " | ")
    }

    private func choices(_ events: [Declaration.Member], of generic: String) -> [String] {
        events.isEmpty
            ? ["\(generic)[str | None, Any]"]
            : events.map { "\(generic)[Literal[\(Words.quoted($0.name))], \(type($0.type))]" }
    }

    private func declare(_ declaration: Declaration) -> [String] {
        let name = declaration.name
        switch declaration.content {
        case .object(let members): return dictionary(name, members)
        case .cases(let members):
            return dictionary(
                name, members.map { Declaration.Member(name: $0.name, type: $0.type, isRequired: false) },
                note: "One of these members.")
        case .events(let events):
            let types = choices(events, of: "Change")
            return types.count == 1
                ? ["\(name) = \(types[0])"]
                : ["\(name) = ("] + types.enumerated().map { ($0.offset == 0 ? "    " : "    | ") + $0.element } + [")"]
        }
    }

    private func dictionary(_ name: String, _ members: [Declaration.Member], note: String? = nil) -> [String] {
        let members = members.map {
            (name: $0.name, type: $0.isRequired ? type($0.type) : "NotRequired[\(type($0.type))]")
        }
        // Python renames members with two leading underscores.
        guard
            members.allSatisfy({
                Words.isIdentifier($0.name) && !$0.name.hasPrefix("__") && !Self.keywords.contains($0.name)
            })
        else {
            return ["\(name) = TypedDict(", "    \"\(name)\",", "    {"]
                + members.map { "        \(Words.quoted($0.name)): \($0.type)," } + ["    },", ")"]
        }
        return ["class \(name)(TypedDict):"] + (note.map { ["    \"\"\"\($0)\"\"\"", ""] } ?? [])
            + members.map { "    \($0.name): \($0.type)" }
    }

    private func type(_ type: ValueType) -> String {
        switch type {
        case .any: "Any"
        case .text: "str"
        case .integer: "int"
        case .number: "float"
        case .boolean: "bool"
        case .null: "None"
        case .empty: "dict[str, Any]"
        case .literals(let values): "Literal[\(values.map(\.description).joined(separator: ", "))]"
        case .list(let element): "list[\(self.type(element))]"
        case .map(let value): "dict[str, \(self.type(value))]"
        case .choice(let types): types.map(self.type).joined(separator: " | ")
        case .named(let name): name
        }
    }

    private static let keywords: Set<String> = [
        "False", "None", "True", "and", "as", "assert", "async", "await", "break", "class", "continue", "def", "del",
        "elif", "else", "except", "finally", "for", "from", "global", "if", "import", "in", "is", "lambda", "nonlocal",
        "not", "or", "pass", "raise", "return", "try", "while", "with", "yield",
    ]
}
