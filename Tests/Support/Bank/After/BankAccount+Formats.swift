/// Lets the lifetime test roll out programs whose transfers cannot read each other's deposits. The name under which
/// a process was started stands for its binary: `Bank-old` sends and reads only the format `old`, and `Bank` reads all.
extension BankAccount.Deposit {
    private enum Keys: String, CodingKey { case cents, reference, format }

    private static let isLifetimeTest = !Program.counters.isEmpty
    private static let format = ["old", "new"].first { CommandLine.arguments[0].hasSuffix("/Bank-\($0)") }

    init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: Keys.self)
        self.init(
            cents: try fields.decode(Int64.self, forKey: .cents),
            reference: try fields.decodeIfPresent(String.self, forKey: .reference))
        guard Self.isLifetimeTest, let sent = try fields.decodeIfPresent(String.self, forKey: .format),
            sent != Self.format ?? sent
        else { return }
        throw DecodingError.typeMismatch(
            Self.self, .init(codingPath: fields.codingPath + [Keys.format], debugDescription: "an unknown format"))
    }

    func encode(to encoder: any Encoder) throws {
        var fields = encoder.container(keyedBy: Keys.self)
        try fields.encode(cents, forKey: .cents)
        try fields.encodeIfPresent(reference, forKey: .reference)
        try fields.encodeIfPresent(Self.format, forKey: .format)
    }
}
