// Surroundings for those Swift blocks of the previous release's manual whose own tests need package access.
// tools/system/previous_release puts a page's numbered block in place of each comment that names it, and compiles this.
import Foundation
import Holdfast
import HoldfastPostgreSQL
import HoldfastTesting
import ServiceLifecycle
import Testing

@testable import Bank

func readme() async throws {
    // Block: README.md 2
}

// Block: Sources/API/Holdfast/Holdfast.docc/YourFirstEntity.md 5

func twoNodes() async throws {
    // Block: docs/start/two-node-cluster.md 4
}

// Block: docs/start/two-node-cluster.md 3

// Block: docs/guides/change-an-entity.md 1

// Block: docs/guides/change-an-entity.md 3

func rollOut(_ bank: MixedWorkload) async throws {
    // Block: docs/guides/change-an-entity.md 4
}

enum RenamedField {
    // Block: docs/guides/change-an-entity.md 5
}

struct Ship: Entity {
    static let kind = "ship"
    static let commands: Commands<Self> = [:]
    enum Hazard: Codable, Comparable { case low, high }
    var hazard = Hazard.low
    func apply(_ event: Int) {}
}

func select(_ ships: EntityCollection<Ship>, _ invoices: EntityCollection<Ship>) async throws {
    let (name, now, limit) = ("acme", Date.now, Decimal(100))
    // Block: docs/guides/forget-an-entity.md 1
    // Block: docs/guides/lists-and-feeds.md 1
    // Block: docs/guides/lists-and-feeds.md 2
}

func project(to address: String) {
    // Block: docs/guides/read-models.md 2
}

// Block: docs/guides/swift-life-cycle.md 1

func cancellable(_ counters: EntityCollection<Counter>) async throws {
    // Block: docs/guides/swift-life-cycle.md 2
}
