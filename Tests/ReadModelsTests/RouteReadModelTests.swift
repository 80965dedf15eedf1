import HoldfastNode
import HoldfastPostgreSQL
import HoldfastReadModels
import ServiceLifecycle
import TestSupport
import Testing

@Suite(.queued) struct RouteReadModelTests {
    @Test func `a route finds the read model of its projection, and no other`() async throws {
        let folder = try TestFolder()
        try await folder.withNode { (node, _) async throws in
            let projections = ["a", "b"].map {
                Projection($0) { _ in }.following(Counter.self, erased: .keepRows) { _, _ in }
            }
            let models = ReadModels(projections, in: folder.path)
            let request = HTTPRoute.Request(
                cluster: node, timeout: .seconds(1), caller: nil, parameters: [:], query: [:], body: [],
                field: { _ in nil }, readModels: { try models.services(beside: node) })
            #expect(try request.readModel(projections[1]).path == folder.path + "/b.db")
            #expect(throws: HTTPRoute.Mistake.self) { try request.readModel(Projection("c") { _ in }) }
            #expect(throws: HTTPRoute.Mistake.self) { try request.readModel(PostgreSQLProjection("a") { _ in }) }
        }
    }
}
