import Foundation
import Holdfast
import HoldfastCommands

/// An application whose author changes a kind and forgets its version. `CHANGE` in the environment picks the change.
@main
struct Program {
    static func main() async {
        await HoldfastProgram(name: "baskets", kinds: [change == "property" ? Counting.self : Basket.self]).run()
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

private struct Add<Target: Entity>: Command where Target.Event == Int {
    func decide(_: Target) -> Decision<Int, Done> { Decision(1) }
}
