import HoldfastClient

// caller PORT: increments alice once more.
let cluster = try await Cluster.connect(to: ["127.0.0.1:\(CommandLine.arguments[1])"])
let receipt = try await cluster.entities(Counter.self)["alice"].send(Counter.Increment(by: 1))
print(receipt.reply)
await cluster.close()
