internal import HTTPTypes
internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol

/// The `If-Match` or `If-None-Match` of a command or an erasure (RFC 9110 §13.1).
///
/// An owner compares one revision. Where several would do, a read finds the one to name. If the entity changes between
/// that read and the command, the command fails.
enum RevisionCondition {
    /// Ascending, and not empty.
    case oneOf([UInt64])
    case withoutEvents

    /// Nil if any revision will do. That includes `If-Match: *`, as every id has a state.
    init?(match: String?, noneMatch: String?) throws(GatewayError) {
        if let noneMatch {
            guard noneMatch == "*", match == nil else {
                throw .malformed(
                    "a command takes only If-None-Match: *, without If-Match; it then requires an entity without events"
                )
            }
            self = .withoutEvents
        } else if let match, match != "*" {
            self = .oneOf(try Self.revisions(in: match))
        } else {
            return nil
        }
    }

    private static func revisions(in list: String) throws(GatewayError) -> [UInt64] {
        var revisions: [UInt64] = []
        let tags = list.split { $0 == "," || $0 == " " || $0 == "\t" }
        guard !tags.isEmpty else { throw invalidList }
        for tag in tags {
            let isWeak = tag.hasPrefix("W/")
            let quoted = tag.dropFirst(isWeak ? 2 : 0)
            guard quoted.first == "\"", quoted.last == "\"",
                let revision = UInt64(decimal: String(quoted.dropFirst().dropLast()))
            else { throw invalidList }
            if !isWeak { revisions.append(revision) }
        }
        guard !revisions.isEmpty else {
            throw GatewayError(
                .preconditionFailed, Failure.Code.revisionMismatch.rawValue,
                "a weak tag never fits If-Match; nothing happened. A proxy that compresses may have added the W/: "
                    + "send the revision without it.")
        }
        return revisions.sorted()
    }

    private static let invalidList = GatewayError.malformed(
        "If-Match takes revisions in double quotes, as the ETag of the entity's state has it: \"15\"")

    /// Nil if it takes a read to choose one.
    var onlyRevision: UInt64? {
        if case .oneOf(let revisions) = self, revisions.count == 1 { revisions[0] } else { nil }
    }

    /// The revision that the command must expect. The owner also gets a command that will not fit, as it may be the
    /// retry of one that did.
    func revision(for request: APIRequest) async throws -> UInt64 {
        switch self {
        case .oneOf(let revisions):
            let current = try await Self.currentRevision(request)
            return revisions.last { $0 <= current } ?? revisions[0]
        case .withoutEvents:
            return try await Self.revisionWithoutEvents {
                try await Self.currentRevision(request)
            } readEvent: {
                _ = try await request.events(after: $0 - 1, from: .zero, limit: 1, .linearizable, checksEnd: false)
            }
        }
    }

    /// The revision of the entity's erasure if it has had no event since, or else zero. An erasure takes a revision,
    /// but leaves no event.
    /// - Throws: a temporary failure of either read, because zero would then give an erased entity a false 412. After
    ///   any other failure, the command gets its own response.
    static func revisionWithoutEvents(
        current: () async throws -> UInt64, readEvent: (UInt64) async throws -> Void
    ) async throws -> UInt64 {
        var revision: UInt64 = 0
        do {
            revision = try await current()
            if revision > 0 { try await readEvent(revision) }
        } catch let failure as Failure {
            if failure.isTemporary { throw failure }
            if failure.code == .erased { return revision }
        } catch {}
        return 0
    }

    private static func currentRevision(_ request: APIRequest) async throws -> UInt64 {
        try QueryResult(await request.loop.perform(request.query("", payload: []))).revision
    }
}
