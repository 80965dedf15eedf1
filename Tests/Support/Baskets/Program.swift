import Foundation
import Holdfast
import HoldfastCommands

/// An application whose author changes a kind and forgets its version. `CHANGE` in the environment picks the change.
@main
struct Program {
    static func main() async {
        let changed: [String?: any Entity.Type] = [
            "property": Counting.self, "rename": Renamed.self, "initial": Filled.self, "trap": Trapping.self,
        ]
        await HoldfastProgram(name: "baskets", kinds: [changed[change] ?? Basket.self]).run()
    }
}

private let change = ProcessInfo.processInfo.environment["CHANGE"]

private struct Basket: Entity {
    static let kind = "basket"
    static let commands: Commands<Self> = ["add": Add<Self>.self]
    var sum = 0
    mutating func apply(_ event: Int) { sum += change == "apply" ? 10 * event : event }
}

/// Its property is optional, so it could read the states of `Basket`, and would count from there.
private struct Counting: Entity {
    static let kind = "basket"
    static let commands: Commands<Self> = ["add": Add<Self>.self]
    var sum = 0
    var additions: Int?
    mutating func apply(_ event: Int) { (sum, additions) = (sum + event, (additions ?? 0) + 1) }
}

/// Has a new version, but its upgrade does not move `sum` to its new name.
private struct Renamed: Entity {
    static let kind = "basket"
    static let commands: Commands<Self> = [:]
    static let version: UInt32 = 2
    var total: Int?
    func apply(_: Int) {}
    static func upgrade(_ state: JSONObject, from _: UInt32) -> JSONObject? { state }
}

private struct Filled: Entity {
    static let kind = "basket"
    static let commands: Commands<Self> = [:]
    var sum = 1
    mutating func apply(_ event: Int) { sum += event }
}

/// Its decoder traps at every stored event.
private struct Trapping: Entity {
    static let kind = "basket"
    static let version = 2
    static let commands: Commands<Self> = [:]
    var sum = 0
    func apply(_: Event) {}

    struct Event: Codable {
        init(from decoder: any Decoder) throws { _ = UInt8(try -Int(from: decoder)) }
    }
}

private struct Add<Target: Entity>: Command where Target.Event == Int {
    func decide(_: Target) -> Decision<Int, Done> { Decision(1) }
}
