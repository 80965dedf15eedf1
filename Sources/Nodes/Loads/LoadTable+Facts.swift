import HoldfastJSON
import HoldfastNode
import HoldfastPrimitives

/// What the cluster remembers about loads beyond their progress. Each fact is JSON in a record of its own, which is
/// stored like a claim, so that searches for loads skip it. A record never changes.
extension LoadTable {
    /// The lines of one step of a load that did not have their whole effect, by their indexes.
    struct Setbacks: Codable, Equatable, Sendable {
        var refused: [Int] = []
        var undelivered: [Int] = []
    }

    /// Each set of `--decimals` that loads into the kind have used, with the time of its first use, oldest first.
    func units() async throws -> [Fact<[String: Int]>] { try await facts(prefix(of: "unit")) }

    /// The same for the spellings of the dates in their keys.
    func spellings() async throws -> [Fact<[String: DateSpelling.Column]>] { try await facts(prefix(of: "dates")) }

    func recordConventions(of file: CheckedFile) async throws {
        let conventions = [("unit", try JSON.encode(file.decimals)), ("dates", try JSON.encode(file.dates.columns))]
        for (topic, json) in conventions where !json.elementsEqual("{}".utf8) {
            _ = try await store(json, as: prefix(of: topic) + hexadecimal(Checksum.xxh64(json)))
        }
    }

    /// Records a hash of the file's name and label, unless another load had them first.
    /// - Returns: the time of that other load.
    func claimName(of file: CheckedFile) async throws -> String? {
        guard let name = file.knownAs else { return nil }
        let hash = Checksum.xxh64(Array("\(name)/\(file.target.options.label)".utf8))
        let json = try JSON.encode(file.id)
        let first = try await store(json, as: prefix(of: "name") + hexadecimal(hash))
        return first.plan?.content.opening?.utf8.elementsEqual(json) == true ? nil : first.time
    }

    /// By the index at which each step begins: what its attempts have found, oldest first. The last one holds, because a
    /// step is sent again after a restore.
    func setbacks(of load: String) async throws -> [Int: [Setbacks]] {
        let found: [Fact<Setbacks>] = try await facts("\(Self.claimPrefix)step-\(load)-")
        let numbered = found.map { (numbers: $0.name.split(separator: "-").compactMap { Int($0) }, value: $0.value) }
        let sorted = numbered.sorted { $0.numbers.lexicographicallyPrecedes($1.numbers) }
        return Dictionary(sorted.map { ($0.numbers.first ?? 0, [$0.value]) }, uniquingKeysWith: +)
    }

    func record(_ setbacks: Setbacks, of load: String, step start: Int, after earlier: [Setbacks]) async throws {
        guard setbacks != earlier.last ?? Setbacks() else { return }
        _ = try await store(try JSON.encode(setbacks), as: "\(Self.claimPrefix)step-\(load)-\(start)-\(earlier.count)")
    }

    // MARK: Records

    /// `name` is what follows the prefix in its record's ID.
    typealias Fact<Value> = (name: String, value: Value, time: String)

    private func prefix(of topic: String) -> String {
        "\(Self.claimPrefix)\(topic)-\(hexadecimal(Checksum.xxh64(Array(kind.utf8))))-"
    }

    private func facts<Value: Decodable>(_ prefix: String) async throws -> [Fact<Value>] {
        var found: [Fact<Value>] = []
        for try await item in records.all(prefix: prefix) {
            guard let json = item.state.plan?.content.opening else { continue }
            let value = try JSON.decode(Value.self, from: Array(json.utf8))
            found.append((String(item.id.dropFirst(prefix.count)), value, item.state.time))
        }
        return found.sorted { $0.time < $1.time }
    }

    /// - Returns: the record, which has an earlier value if there was one.
    private func store(_ json: [UInt8], as id: String) async throws -> LoadRecord {
        let content = LoadRecord.Content(
            lines: 0, head: "", opening: String(decoding: json, as: UTF8.self), order: "", unused: "")
        let plan = LoadRecord.Plan(content: content, step: 1, previous: nil, skipped: 0)
        return try await send(LoadRecord.Begin(plan: plan, position: ""), to: id)
    }
}
