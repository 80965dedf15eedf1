/// A rule of `Entity` or `Command` that an entity breaks, which would cause errors in production.
public struct EntityFlaw: Error, Hashable, Sendable, CustomStringConvertible {
    /// Which rule.
    public var rule: Rule
    /// What was tried, and the result.
    public var detail: String

    init(_ rule: Rule, _ detail: String) {
        self.rule = rule
        self.detail = detail
    }

    /// The rule and the detail as text.
    public var description: String { "\(rule.text): \(detail)" }

    /// A rule by its stable name. Later versions may add more.
    public struct Rule: RawRepresentable, Hashable, Sendable {
        /// The stable name.
        public var rawValue: String
        let text: String

        /// A rule without a description; the known rules are static members.
        public init(rawValue: String) { self.init(rawValue, rawValue) }

        private init(_ rawValue: String, _ text: String) {
            self.rawValue = rawValue
            self.text = text
        }

        /// Rules with the same name are equal.
        public static func == (left: Rule, right: Rule) -> Bool { left.rawValue == right.rawValue }
        /// Rules with the same name are equal.
        public func hash(into hasher: inout Hasher) { hasher.combine(rawValue) }

        /// The message is missing in the entity's `commands` or `queries`, so it could not be sent.
        public static let listed = Rule("listed", "a command or query must be listed by its entity")
        /// Only entities may send an `InternalCommand`, and only the entity itself an `OwnCommand`.
        public static let sender = Rule("sender", "a command must come from a sender that it allows")
        /// Encoding and decoding must give the same value, within the limits of size.
        public static let coding = Rule("coding", "what is stored and sent must come back the same")
        /// A decision or answer must depend on the state and the message alone.
        public static let determinism = Rule("determinism", "the same state and message must give the same")
        /// A decision or answer must not change the entity.
        public static let purity = Rule("purity", "only apply may change an entity, and only its own copy")
        /// Applying the same events must give the same state.
        public static let replay = Rule("replay", "the same events must give the same state")
        /// The form of stored data may change only with the kind's version.
        public static let schema = Rule("schema", "the form of what is stored may change only with the kind's version")
        /// Equal to `schema`, but described for commands and responses, which can change without a new version.
        static let commandSchema = Rule("schema", "commands and responses must stay readable when the code changes")
    }
}
