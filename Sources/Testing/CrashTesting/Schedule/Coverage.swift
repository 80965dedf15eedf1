/// The faults that the command of `--test` has not met.
struct MissedFaults: Encodable, Sendable {
    /// Their names. A fault that came in part is followed by the answers that it has not given.
    var faults: [String]
    /// Why, and what to do.
    var reason: String
    /// Whether the run fails for them: the user has named them, or the test has met no fault at all.
    var areRequired: Bool

    var names: String { faults.joined(separator: ", ") }
}

/// A test has met a fault if it has had a command applied, a read or a refusal since, and commands have got each
/// response that the fault promises. With a server, only the server's requests count.
struct Coverage {
    /// What commands have got during each fault.
    var given: [Fault: Set<AnswerFault>] = [:]
    /// The faults whose turn ended before the test did.
    var tried: Set<Fault> = []
    /// Without HTTP, `workload` is only its kills.
    var usesHTTP = true
    var hasRepeatedReads = true
    var hasServer = false
    /// The faults since which something was sent, but only requests that have failed, or none by the server.
    var fruitless: Set<Fault> = []
    /// Why each of these faults was not begun when it last had its turn.
    var skipped: [Fault: String] = [:]
    /// The faults that have given way to a role before all callers had got past them.
    var cutShort: Set<Fault> = []

    func lacking(_ fault: Fault) -> [AnswerFault] {
        let promised: [AnswerFault] =
            switch fault {
            case .doubt: [.unknownAfterCommit]
            case .errors: AnswerFault.allCases
            case .withhold: [.unknownAfterCommit, .unknownBeforeCommit, .unavailable]
            case .workload where usesHTTP: [.brokenAfterCommit, .brokenBeforeCommit]
            default: []
            }
        return promised.filter { given[fault]?.contains($0) != true }
    }

    /// - Parameters:
    ///   - struck: the faults since which a command was applied, or there was a read or a refusal.
    ///   - skipNote: why a fault is not possible.
    func missed(of faults: [Fault], struck: Set<Fault>, areRequired: Bool, skipNote: (Fault) -> String?)
        -> MissedFaults?
    {
        var names: [String] = []
        var reasons: [String] = []
        var late: [Fault] = []
        for fault in NemesisPlan.firstRound(of: faults) {
            let lacking = lacking(fault)
            let hasStruck = struck.contains(fault) && !cutShort.contains(fault)
            if hasStruck, lacking.isEmpty { continue }
            let name = fault.rawValue + (hasStruck ? " (\(lacking.map(\.rawValue).joined(separator: ", ")))" : "")
            names.append(name)
            if let note = skipNote(fault) {
                reasons.append(note)
            } else if let reason = skipped[fault] {
                reasons.append("\(name): \(reason)")
            } else if fault == .reads, !hasRepeatedReads || tried.contains(fault) {
                let count = ReadFaults.repeatedMin
                reasons.append(
                    "\(name): read one entity every few seconds. The first \(count) reads of each are spared")
            } else if fruitless.contains(fault) {
                reasons.append("\(name): no command\(hasServer ? " of the server" : "") took effect during or after it")
            } else if fault == .withhold, hasStruck {
                reasons.append("\(name): each of its responses needs a command of its own, so send more commands")
            } else if tried.contains(fault), hasStruck || fault.needsHTTPCommands {
                let commands =
                    fault == .workload || (fault == .doubt && hasServer) ? "of the server's commands" : "commands"
                reasons.append("\(name): too few \(commands) came over HTTP. Send them to HOLDFAST_URLS")
            } else {
                late.append(fault)
            }
        }
        if !late.isEmpty {
            let list = late.map(\.rawValue).joined(separator: ", ")
            reasons.append("\(list): the test ended first. Let it send more commands, or for longer")
        }
        guard !names.isEmpty else { return nil }
        let isNoneMet = names.count == Set(faults).count
        return MissedFaults(
            faults: names, reason: reasons.joined(separator: "; "), areRequired: areRequired || isNoneMet)
    }
}
