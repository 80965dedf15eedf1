import ArgumentParser
import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol

struct EntityErase: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "erase",
        abstract: "Erase the state, events and ID of an entity, or of many, on all nodes.",
        discussion: """
            The entity returns to its initial state, but its revision number is not reset. Events of other \
            entities that mention it, and older backups, are not changed.

            The command succeeds only when the data is gone from every node. If a node is still pending after \
            --timeout, as when it is down, the command names it and exits with 79. The erasure is committed then, so \
            wait with `entity erasure` instead of erasing again.

            With --tag, --prefix or --where, the command first counts the matching entities and shows some of them. \
            Without --yes, it stops there. It erases only the entities that it counted, and skips any that have \
            changed since. It is safe to interrupt and to run again. An entity whose commands were all refused has \
            no events, but its ID can still be in the log. Such IDs are erased too, unless the --where condition \
            uses anything other than `id`.

            To erase a customer, pass --tag without a kind. That covers every kind. With a kind, the command \
            names the other kinds that still have entities with the tag.
            """)

    @Argument(help: "The entity's kind, such as `counter`. With --tag alone, the default is every kind.")
    var kind: String?

    @Argument(help: ArgumentHelp("The entity's ID, unless --tag, --prefix or --where is given.", valueName: "id"))
    var id: String?

    @OptionGroup var filter: FilterOptions

    @Option(
        help: ArgumentHelp("Erase nothing unless exactly this many entities match.", valueName: "n"),
        transform: WholeNumber.option)
    var count: Int?

    @Flag(help: "Confirm the operation, which cannot be undone.")
    var yes = false

    @Flag(inversion: .prefixedNo, help: "Wait for all nodes until --timeout, or with --no-wait for only two seconds.")
    var wait = true

    @Option(
        name: .idempotencyKey,
        help: ArgumentHelp(
            """
            An idempotency key of 1 to 255 bytes, so that a retry does not erase data that was written after the \
            first attempt. By default, a random key is used.
            """,
            valueName: "key"))
    var requestID: String?

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func validate() throws {
        guard kind != nil || Array(filter.query.keys) == [.tag] else {
            throw ValidationError("name a kind, or pass only --tag to erase that tag in every kind.")
        }
        guard (id == nil) != filter.query.isEmpty else {
            throw ValidationError("name one entity by its id, or many with --tag, --prefix or --where.")
        }
        guard let kind, let id else {
            guard requestID == nil else { throw ValidationError("--key (--request-id) is only for one entity.") }
            return
        }
        guard count == nil else { throw ValidationError("--count needs --tag, --prefix or --where.") }
        guard yes else { throw ValidationError("erasing cannot be undone; add --yes to erase \(kind)/\(id).") }
    }

    func run() async throws {
        if let kind, let id { return try await erase(id, of: kind) }
        for (parameter, text) in filter.query { try parameter.require(text) }
        try await cluster.act { try await ErasureOfMany(command: self, acting: $0).run() }
    }

    var patience: Duration { wait ? cluster.longLimit : ErasureStatus.patience }

    private func erase(_ id: String, of kind: String) async throws {
        let key = requestID ?? UniqueID.random().description
        let document = try await cluster.act { acting in
            do {
                return try await output.whileWaiting("erasing") {
                    try await acting.erase(id, of: kind, key: key, patience: patience)
                }
            } catch let failure as Failure where failure.code == .outcomeUnknown {
                throw CommandFailure(unknown: failure, requestID: key)
            }
        }
        let (receipt, nodes) = (document.receipt, document.clean.listed)
        let summary =
            "erased at revision \(receipt.revision), by entry \(receipt.index) of \(receipt.shard)"
            + (nodes.isEmpty ? "" : "; \(document.note == nil ? "nothing is left" : "its data is gone") on \(nodes)")
        output.show(document, lines: [summary] + document.pending.map(\.line))
        if !output.json, let note = document.note { StandardError.line("Note: \(note).") }
        if let advice = document.advice { throw CommandFailure.erasurePending(advice) }
    }
}

extension ErasureProgress.PendingNode {
    var line: String { "node \(node): \(reason)" }
}

extension CommandFailure {
    static func erasurePending(_ advice: String) -> CommandFailure {
        CommandFailure(.erasurePending, "erasure-pending", advice)
    }
}
