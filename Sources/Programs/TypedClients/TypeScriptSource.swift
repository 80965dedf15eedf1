internal import HoldfastJSON
internal import HoldfastProtocol

/// Writes the client in TypeScript.
///
/// Methods end with `...surplus: []`. For the compiler, that adds no parameter. In plain JavaScript, it collects the
/// arguments that the method would otherwise ignore.
struct TypeScriptSource {
    let client: TypedClient

    var text: String {
        var lines = [
            "// A typed client of \(Words.quoted(client.program)), made by its command `client typescript`: do not edit it, make it again.",
            "//",
        ]
        lines.append(typeScriptClient)
        lines += [
            "const _filters = \(ListParameter.filters.map(\.rawValue)) as const;",
            "type _Filters = { [name in (typeof _filters)[number]]?: string };", "",
        ]
        for declaration in client.declarations { lines += declare(declaration) + [""] }
        lines += refusals + [""]
        for kind in client.kinds { lines += entity(kind) + [""] }
        if client.hasLedgers { lines.append(typeScriptReservations) }
        lines += ["/** The entities of the program. */", "export class Client extends Cluster {"]
        // `await` calls a method `then` if there is one.
        var names = UniqueNames(reserved: ["constructor", "then"])
        for kind in client.kinds {
            let types = "\(kind.type), \(type(kind.state)), \(type(kind.event))"
            lines.append(
                "  readonly \(names.claim(Words.camel(kind.name))) = kindOf<\(types)>(this, \(Words.quoted(kind.name)), \(kind.type));"
            )
        }
        lines.append(clientMethods(&names))
        if client.hasLedgers { lines.append(reservationMethods(&names)) }
        lines.append("}")
        return lines.joined(separator: "\n") + "\n"
    }

    private func clientMethods(_ names: inout UniqueNames) -> String {
        """

          /**
           * Sends any number of requests in parts, not atomically. Returns each one's result or refusal, in order. After
           * any other error, it throws an `IncompleteBatch`, which has all results.
           */
          \(names.claim("batch"))<Result>(
            requests: Iterable<Prepared<Result>>, options: _BatchOptions = {}, ...surplus: []
          ): Promise<Array<Result | Refused>> {
            return this._batch(requests, options, surplus);
          }

          /** Applies all commands or none, or runs all queries at one instant. The ids must share a tag. */
          \(names.claim("atomic"))<_Requests extends _AtomicRequests>(
            requests: _Requests, options: _AtomicOptions = {}, ...surplus: []
          ): Promise<_AtomicResults<_Requests>> {
            return this._atomic(requests, options, surplus);
          }

          /** Waits up to one timeout for settlements, and then throws an `OutcomeUnknown` that names the rest. */
          \(names.claim("close"))(): Promise<void> {
            return this._close();
          }
        """
    }

    private func reservationMethods(_ names: inout UniqueNames) -> String {
        """

          /**
           * Reserves on all these ledgers or on none, runs `work`, and settles the cost that it sets. If `work` throws,
           * or sets no cost, the holds are released. If the process dies, they run out.
           */
          \(names.claim("reserve"))<Result>(
            estimates: _Estimates,
            work: (hold: LedgerReservation) => Result | Promise<Result>,
            options: LedgerReservationOptions = {},
            ...surplus: []
          ): Promise<Result> {
            return LedgerReservation._run(this, estimates, work, options, surplus);
          }

          /** As `reserve`, for work that outlives a function. End the reservation with `settle` or `release`. */
          \(names.claim("openReservation"))(
            estimates: _Estimates, options: LedgerReservationOptions = {}, ...surplus: []
          ): Promise<LedgerReservation> {
            return LedgerReservation._open(this, estimates, options, surplus);
          }
        """
    }

    /// The type of each command's refusal, for `isRefused`.
    private var refusals: [String] {
        var lines = ["interface _Refusals {"]
        for kind in client.kinds {
            lines.append("  \(Words.quoted(kind.name)): {")
            for message in kind.messages {
                guard let refusal = message.refusal else { continue }
                lines.append("    \(Words.quoted(message.name)): \(type(refusal));")
            }
            lines.append("  };")
        }
        return lines + ["}"]
    }

    private func entity(_ kind: TypedClient.Kind) -> [String] {
        var names = UniqueNames(reserved: ["constructor", "state", "then"])
        var lines = ["export class \(kind.type) extends Entity<\(type(kind.state))> {"]
        var prepared: [String] = []
        for message in kind.messages {
            let body = type(message.body) + (message.isBodyNeeded ? "" : " = {}")
            let reply = type(message.reply)
            let method = names.claim(Words.camel(message.name))
            let name = Words.quoted(message.name)
            if let form = message.shortForm {
                let (sent, preparing) = shortForm(form, of: message, named: method)
                lines.append(sent)
                prepared.append(preparing)
                continue
            }
            if let refusal = message.refusal { lines.append("  /** The refusal is \(type(refusal)). */") }
            let (options, result, call) =
                message.isQuery ? ("AskOptions", reply, "_ask") : ("SendOptions", "Receipt<\(reply)>", "_send")
            // Only the body of a message without required fields may be undefined, as in `balance(undefined, options)`.
            // A node rejects any other missing body. In a batch, that fails only its own command.
            let arguments =
                "\(name), " + (message.isBodyObject && !message.isBodyNeeded ? "optionalBody(body)" : "body")
            lines.append(
                "  async \(method)(body: \(body), options: \(options) = {}, ...surplus: []): Promise<\(result)> {")
            lines += ["    return this.\(call)(\(arguments), options, surplus);", "  }"]
            prepared.append(
                message.isQuery
                    ? "      \(method): (body: \(body), ...surplus: []) => this._prepareQuery<\(reply)>(\(arguments), surplus),"
                    : "      \(method): (body: \(body), options: _PrepareOptions = {}, ...surplus: []) => this._prepareCommand<\(reply)>(\(arguments), options, surplus),"
            )
        }
        if let builtIn = kind.builtIn {
            lines.append(
                """
                  /** The balance. */
                  async get(options: AskOptions = {}, ...surplus: []): Promise<number> {
                    return \(builtIn == .ledger ? "(await this.balance({}, options, ...surplus)).balance" : "this.balance({}, options, ...surplus)");
                  }
                  /** The seconds until the balance returns to 0, rounded up. Null if no window is running. */
                  ttl(options: _CallOptions = {}, ...surplus: []): Promise<number | null> {
                    return this._ttl("\(builtIn.timer)", options, surplus);
                  }
                """)
            prepared.append(#"      get: (...surplus: []) => this._prepareGet(surplus),"#)
        }
        // These get their names last, so that they give way to those of messages.
        lines += ["  /** Its commands and queries, for a batch. */", "  get \(names.claim("prepare"))() {"]
        lines += ["    return {"] + prepared + ["    };", "  }"]
        lines.append(
            """
              /** Its events up to now, after a revision or from the first one on. */
              \(names.claim("events"))(options: _CallOptions & { after?: number } = {}, ...surplus: []): AsyncIterableIterator<Recorded<\(type(kind.event))>> {
                return this._events(options, surplus);
              }
              /** Erases its state and events on all nodes. */
              \(names.claim("erase"))(options: _CallOptions & { key?: string } = {}, ...surplus: []): Promise<Erased> {
                return this._erase(options, surplus);
              }
            """)
        return lines + ["}"]
    }

    /// The method for a command that takes an amount in place of its body, and its member of `prepare`.
    private func shortForm(_ form: TypedClient.ShortForm, of message: TypedClient.Message, named method: String)
        -> (sent: String, prepared: String)
    {
        let (name, body, reply) = (Words.quoted(message.name), type(message.body), type(message.reply))
        let tuple = form.hasDefault ? "_IncrementArguments" : form.hasLimits ? "_AddArguments" : "_SetArguments"
        func parameters(_ options: String) -> String {
            "...given: \(tuple)<\(body), \(options)\(form.hasNote ? " & { note?: string }" : "")>"
        }
        let arguments = "...amountArguments(\"\(form.hasNote ? "ledger" : "counter")\", \(name), given)"
        let sent = """
              /** \(form.summary) The refusal is \(type(message.refusal ?? .any)). */
              async \(method)(\(parameters("SendOptions"))): Promise<Receipt<\(reply)>> {
                return this._send(\(arguments));
              }
            """
        return (
            sent, "      \(method): (\(parameters("_PrepareOptions"))) => this._prepareCommand<\(reply)>(\(arguments)),"
        )
    }

    private func declare(_ declaration: Declaration) -> [String] {
        switch declaration.content {
        case .object(let members):
            return ["export interface \(declaration.name) {"] + members.map { "  \(member($0));" } + ["}"]
        case .cases(let members): return union(declaration.name, members.map { "{ \(member($0)) }" })
        case .events([]): return union(declaration.name, ["Change<string | undefined, unknown>"])
        case .events(let events):
            return union(declaration.name, events.map { "Change<\(Words.quoted($0.name)), \(type($0.type))>" })
        }
    }

    private func union(_ name: String, _ types: [String]) -> [String] {
        types.count == 1
            ? ["export type \(name) = \(types[0]);"]
            : ["export type \(name) ="] + types.dropLast().map { "  | \($0)" } + ["  | \(types.last ?? "never");"]
    }

    private func member(_ member: Declaration.Member) -> String {
        (Words.isIdentifier(member.name) ? member.name : Words.quoted(member.name))
            + (member.isRequired ? ": " : "?: ") + type(member.type)
    }

    private func type(_ type: ValueType) -> String {
        switch type {
        case .any: "any"
        case .text: "string"
        case .integer, .number: "number"
        case .boolean: "boolean"
        case .null: "null"
        case .empty: "Record<string, never>"
        case .literals(let values): values.map(\.description).joined(separator: " | ")
        case .list(let element): "Array<\(self.type(element))>"
        case .map(let value): "Record<string, \(self.type(value))>"
        case .choice(let types): types.map(self.type).joined(separator: " | ")
        case .named(let name): name
        }
    }
}
