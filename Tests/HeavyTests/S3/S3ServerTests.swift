import Foundation
import HoldfastArchive
import HoldfastOperations
import TestSupport
import Testing

@testable import HoldfastS3

/// Runs against the servers that tools/system/archive-drill starts, each in a network of its own.
@Suite(
    .queued,
    .enabled(if: ProcessInfo.processInfo.environment["TEST_S3_BUCKET"] != nil, "run by tools/system/archive-drill"))
struct S3ServerTests {
    let environment = ProcessInfo.processInfo.environment

    func store(_ prefix: String) throws -> S3Store {
        let endpoint = try #require(environment["AWS_ENDPOINT_URL"])
        let options = S3Options(endpoint: endpoint)
        return try S3Store(try #require(environment["TEST_S3_BUCKET"]), prefix, options, environment: environment)
    }

    @Test(arguments: [2, 1_000])
    func `a server does what every store must, beside a prefix that begins alike`(pageLength: Int) async throws {
        try await store("pages/\(pageLength)-neighbour").put("a/1", bytes: [1])
        var store = try store("pages/\(pageLength)")
        store.pageLength = pageLength
        try await checkContract(of: store)
    }

    @Test func `of several writers of one name exactly one succeeds`() async throws {
        try await checkOneWriterWins(in: store("writers"))
    }
}
