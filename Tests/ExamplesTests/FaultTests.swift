import HoldfastTesting
import TestSupport
import Testing

@testable import HoldfastExamples

/// The cart and the limiter in the simulator. `Tests/EndToEnd` tests the account with real processes.
@Suite(.queued) struct FaultTests {
    @Test func `carts stay within their bounds under every simulated fault`() async throws {
        let workload = Workload<ShoppingCart> { random in
            let article = ["tea", "cup", "spoon"].randomElement(using: &random)!
            let quantity = Int.random(in: 1...300, using: &random)
            switch Int.random(in: 0..<40, using: &random) {
            case 0: return ShoppingCart.CheckOut()
            case 1..<15: return ShoppingCart.Remove(article: article, quantity: quantity)
            default: return ShoppingCart.Add(article: article, quantity: quantity)
            }
        } query: { _ in
            ShoppingCart.Content()
        } invariant: { cart in
            cart.quantities.values.allSatisfy { (1...ShoppingCart.quantityMax).contains($0) }
        }
        #expect(try await workload.simulate(seeds: 1...4).operations > 200)
    }

    @Test func `buckets stay between empty and full under every simulated fault`() async throws {
        let workload = Workload<RateLimiter> { random in
            guard Int.random(in: 0..<10, using: &random) == 0 else {
                return RateLimiter.Take(tokens: .random(in: 1...12, using: &random))
            }
            return RateLimiter.Configure(
                burst: .random(in: 1...20, using: &random), perSecond: .random(in: 1...5, using: &random))
        } invariant: { limiter in
            (0...limiter.burst * 1_000).contains(limiter.level)
        }
        #expect(try await workload.simulate(seeds: 1...4).operations > 200)
    }
}
