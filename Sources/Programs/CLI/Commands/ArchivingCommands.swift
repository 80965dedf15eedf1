import ArgumentParser
import HoldfastDirectory
import HoldfastEntities
import HoldfastNode
import HoldfastPrimitives
import HoldfastProtocol

struct ArchiveWait: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "wait",
        abstract: "Wait until the archive has every command that was acknowledged so far.",
        discussion: """
            The archiver checks that it has every object needed to restore the latest state, and stores new entries \
            immediately. The archive can then be restored or fetched up to the time at which this command began.
            """)

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    private struct Report: Encodable {
        var archive: String?
        /// In ISO 8601.
        var through: String?
    }

    func run() async throws {
        let answer = try await cluster.withCluster {
            do throws(Failure) { return try await $0.awaitRound(.wait, timeout: cluster.longLimit) } catch {
                throw error.explainingTimeOut("the archive is not known to have all acknowledged commands")
            }
        }
        let report = Report(
            archive: answer.record.archiver?.location,
            through: answer.restorable.map { Timestamp.iso8601(milliseconds: $0) })
        output.show(
            report,
            text:
                "\(report.archive ?? "The archive") has every command that was acknowledged before \(report.through ?? "now")."
        )
    }
}

struct ArchiveBegin: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "begin",
        abstract: "Begin a new archive while the nodes run, for example after the old one was lost.",
        discussion: """
            The archiver creates the new archive at its configured address, which must be empty or contain an \
            earlier archive of this cluster. So first replace the disk, move the old objects away, or restart the \
            archivers with another address. If the address is a mount point, check that its disk is mounted.

            Nodes with --retain trim no entries during the switch. The new archive receives all entries that the \
            nodes still have. Older events remain only in the old archive, to which later erasures are not \
            applied.
            """)

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let location = try await cluster.act {
            do throws(Failure) {
                let location = try await $0.cluster.beginNewArchive(timeout: cluster.longLimit)
                await $0.audit("begin", "archive")
                return location
            } catch {
                throw error.explainingTimeOut("no archiver has begun a new archive")
            }
        }
        output.show(
            ["begun": location],
            text: "A new archive has begun in \(location). `holdfast archive wait` returns when it can be restored.")
    }
}

extension Failure {
    fileprivate func explainingTimeOut(_ result: String) -> Failure {
        code == .timedOut ? Failure(.timedOut, "\(result): \(message)") : self
    }
}

struct ArchiveStop: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "stop",
        abstract: "Stop archiving permanently, so that --retain no longer waits for the archive.",
        discussion: """
            First stop `holdfast archive run`, and restart all nodes without the setting `archive`. The archive \
            stays as it is and can still be restored; later erasures are not applied to it.
            """)

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let location = try await cluster.act {
            let location = try await $0.cluster.stopArchiving(timeout: cluster.limit)
            if location != nil { await $0.audit("stop", "archive") }
            return location
        }
        guard !output.json else { return StandardOutput.json(["stopped": location]) }
        StandardOutput.line(
            location.map { "The cluster is no longer archived to \($0). Nodes with --retain trim without waiting." }
                ?? "The cluster has no archive; nothing was changed.")
    }
}
