import HTTPTypes
import HoldfastJSON
import TestSupport
import Testing

@testable import HoldfastGateway

@Suite(.queued) struct FieldMeaningTests {
    private func names(in object: JSONValue?) -> Set<String> { Set(object?.object?.members.map(\.key) ?? []) }

    @Test func `the reference explains exactly the fields of each request body`() {
        for operation in HTTPOperation.all {
            let explained = Set((FieldMeanings.ofBodies[operation.id] ?? [:]).keys)
            let fields = names(in: operation.body?.schema["properties"])
            #expect(explained == fields, "\(operation.path)")
        }
    }

    @Test func `the reference explains every field of each successful example response`() throws {
        for example in HTTPExample.all where example.status == .ok {
            let explained = FieldMeanings.ofResponses[example.operation]?.map(\.key) ?? []
            let shown = names(in: try JSONValue.parse(Array(example.response.utf8)))
            #expect(shown.isSubset(of: explained), "\(example.target)")
        }
    }
}
