package import HoldfastPrimitives

/// Something that an operator did to the cluster.
package struct OperatorAct: Hashable, Codable, Sendable {
    /// Recognizes a repeated request.
    package var id: UniqueID?
    /// In milliseconds since 1970.
    package var time: Int64
    /// The name in the token or certificate; nil without one.
    package var caller: String?
    /// `http`, or `user@host` as the command line states it.
    package var source: String
    /// A verb, such as `erase`.
    package var action: String
    /// Never an entity's id, as erasures do not reach the directory.
    package var subject: String

    package init(
        id: UniqueID? = nil, time: Int64 = 0, caller: String? = nil, source: String = "", action: String,
        subject: String
    ) {
        self.id = id
        self.time = time
        self.caller = caller
        self.source = source
        self.action = action
        self.subject = subject
    }
}

/// A request about operators' acts.
package enum OperatorLogRequest: Codable, Sendable {
    case recordAct(act: OperatorAct)
    /// The answer is `[OperatorAct]`, oldest first.
    case listActs
}

extension DirectoryState {
    package static let actsMax = 1_000
    private static let actFieldBytesMax = 160

    /// The events that record `act` at `time`, with its texts shortened; none if it is recorded already.
    package func record(_ act: OperatorAct, at time: Int64) -> [DirectoryEvent] {
        if act.id != nil, acts.contains(where: { $0.id == act.id }) { return [] }
        func line(_ text: String) -> String {
            let bytes = text.utf8.prefix(Self.actFieldBytesMax).map { max($0, UInt8(ascii: " ")) }
            return String(decoding: bytes, as: UTF8.self)
        }
        let stored = OperatorAct(
            id: act.id, time: time, caller: act.caller.map(line), source: line(act.source), action: line(act.action),
            subject: line(act.subject))
        return [.acted(act: stored)]
    }

    /// A full list drops the oldest act of the most frequent action, so that many erasures do not hide one removal.
    mutating func append(_ act: OperatorAct) {
        acts.append(act)
        guard acts.count > Self.actsMax else { return }
        let counts = Dictionary(acts.map { ($0.action, 1) }, uniquingKeysWith: +)
        let most = counts.values.max()
        if let oldest = acts.firstIndex(where: { counts[$0.action] == most }) { acts.remove(at: oldest) }
    }
}
