import ArgumentParser
import Foundation
import HoldfastEntities
import HoldfastJSON
import HoldfastNode
import HoldfastOperations
import HoldfastPrimitives
import HoldfastProtocol

struct EntityAtomic: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "atomic",
        abstract: "Send commands to several entities, so that all of them take effect or none does.",
        discussion: """
            The file has the same JSON as the body of POST /v1/atomic:
              {"kind": "counter", "commands": [
                {"id": "a:@acme", "command": "add", "payload": {"by": -5, "min": 0}},
                {"id": "b:@acme", "command": "add", "payload": {"by": 5}}]}

            All ids must have the same tag, here @acme. With \
            "query" instead of "command" in every item, the entities are read at one instant.

            Prints each id and its reply, separated by a tab. If an entity refuses its command, the exit code is 65.

            Like `ledger add`, it waits up to --timeout for the `also` changes of ledgers. Use --wait to wait for the \
            messages and effects of any kind. The exit code is then 1 if a change was refused or dropped, and 75 if \
            one is still pending. In both cases, the commands themselves have taken effect.
            """)

    @Argument(help: ArgumentHelp("The request as JSON, or - for standard input.", valueName: "file"))
    var path: String

    @Option(
        name: .idempotencyKey,
        help: ArgumentHelp("An idempotency key for safe retries. By default, a key is generated.", valueName: "key"))
    var requestID: String?

    @Option(
        help: ArgumentHelp("How many seconds to wait for the commands' messages and effects.", valueName: "seconds"))
    var wait: Seconds?

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let document = try AtomicDocument(json: try contents())
        let request = try document.request.markedAsExternal()
        try await cluster.withCluster { connection in
            try await document.isRead ? ask(request, connection) : send(request, connection)
        }
    }

    private func show(_ report: EntityReport) {
        output.show(report, text: "\(Printable.text(report.entity))\t\(report.reply?.description ?? "")")
    }

    /// The file as UTF-8. Editors and PowerShell may have written a byte order mark, or UTF-16.
    private func contents() throws -> [UInt8] {
        let limit = 4 * Limits.payloadBytesMax
        var data = Data()
        do {
            let file =
                path == "-" ? FileHandle.standardInput : try FileHandle(forReadingFrom: URL(fileURLWithPath: path))
            while data.count <= limit, let more = try file.read(upToCount: limit), !more.isEmpty { data += more }
        } catch {
            throw CommandFailure.noSuchThing("\(path) cannot be read; name a JSON file, or - for standard input")
        }
        guard data.count <= limit else {
            throw Failure(.tooLarge, "\(path) has more than \(limit) bytes; send fewer or smaller commands")
        }
        let isUTF16 = data.starts(with: [0xFF, 0xFE]) || data.starts(with: [0xFE, 0xFF])
        if isUTF16, let text = String(data: data, encoding: .utf16) { return Array(text.utf8) }
        return Array(data.trimmingPrefix([0xEF, 0xBB, 0xBF]))
    }

    private func send(_ request: AtomicRequest, _ connection: Cluster) async throws {
        let key = requestID ?? GeneratedKey.next()
        let command = request.command(key: try RequestID(key: key))
        switch await connection.send(request, as: command, timeout: cluster.limit) {
        case .succeeded(let responses):
            let receipts = try responses.map { response in
                guard case .replied(let receipt) = CommandResponse(response, kind: request.kind) else {
                    throw CommandFailure(unknown: .unexpectedAnswer, requestID: key)
                }
                return receipt
            }
            for (part, receipt) in zip(request.parts, receipts) {
                show(
                    EntityReport(
                        kind: request.kind, entity: part.id, reply: JSONText(checked: receipt.reply), requestID: key,
                        receipt: ReceiptLine(receipt)))
            }
            try await confirmMessages(of: request, receipts, key: key, connection)
        case .refused(let position, let refusal):
            throw CommandFailure(.refused, "refused", request.message(of: refusal, at: position), requestID: key)
        case .failed(let failed) where failed.outcome == .unknown:
            throw CommandFailure(unknown: failed.failure, requestID: key)
        case .failed(let failed): throw CommandFailure(failed.failure, requestID: key)
        }
    }

    /// Waits for the commands' messages and effects if that was requested, or if the kind reports refused messages.
    private func confirmMessages(
        of request: AtomicRequest, _ receipts: [Receipt<[UInt8]>], key: String, _ connection: Cluster
    ) async throws {
        let query = Program.current.allKinds.first { $0.kind == request.kind }?.refusedMessagesQuery
        guard wait != nil || query != nil else { return }
        let deadline = ContinuousClock.now + (wait?.duration ?? cluster.limit)
        var notices: [String] = []
        for (part, receipt) in zip(request.parts, receipts) {
            do throws(Failure) {
                let notice = try await connection.undeliveredMessages(
                    of: part.entity, receipt, by: query, waiting: deadline - .now, timeout: cluster.limit)
                if let notice { notices.append("“\(part.id)”: \(notice)") }
            } catch {
                notices.append("“\(part.id)”: \(error.message)")
                throw CommandFailure(unknown: Failure(.unfinished, notices.joined(separator: "; ")), requestID: key)
            }
        }
        guard notices.isEmpty else {
            throw CommandFailure(.findings, "unfinished", notices.joined(separator: "; "), requestID: key)
        }
    }

    private func ask(_ request: AtomicRequest, _ connection: Cluster) async throws {
        let replies = try request.replies(in: await connection.perform(.query(request.query), timeout: cluster.limit))
        for (part, reply) in zip(request.parts, replies) {
            show(
                EntityReport(
                    kind: request.kind, entity: part.id, reply: JSONText(checked: reply.value), revision: reply.revision
                ))
        }
    }
}
