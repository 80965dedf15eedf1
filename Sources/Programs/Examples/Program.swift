import Holdfast
import HoldfastCommands

/// A node with these entities and its commands: `holdfast-examples node --data data/1`.
@main
struct Program {
    static func main() async {
        await HoldfastProgram(
            name: "holdfast-examples",
            kinds: [BankAccount.self, ShoppingCart.self, RateLimiter.self, Order.self, Lease.self], effects: effects,
            readModels: readModels, routes: routes
        ).with([DemoCommand.self, CrashTestCommand.self]).run()
    }
}
