internal import HoldfastPrimitives

/// A rule of the core that a run breaks on purpose, to test the checks.
public struct Mutation: Sendable {
    public var name: String
    /// The unbroken rule.
    public var rule: String
    /// A seed whose run notices the broken rule. `tools/simulate --find-seeds` keeps it up to date.
    public var seed: UInt64
    let broken: BrokenRules
    /// Faults that make a run likely to notice it. One that is listed twice should strike twice.
    public var faults: [SimulatedFault]
    /// The load that it needs, if not counters.
    public let load: EntityLoad?
    /// Whether it needs atomic requests.
    package let isAtomic: Bool

    private init(
        _ name: String, _ broken: BrokenRules, _ seed: UInt64, _ rule: String, faults: [SimulatedFault] = [],
        load: EntityLoad? = nil, isAtomic: Bool = false
    ) {
        self.isAtomic = isAtomic
        self.faults = faults
        self.load = load
        self.name = name
        self.seed = seed
        self.broken = broken
        self.rule = rule
    }

    /// Only runs with long copies notice it.
    var needsLongCopies: Bool { broken == .trimDuringCatchUp }

    /// Only runs in which shards soon count as unable to commit notice it.
    var needsStuckShards: Bool { [.refuseLoggedRetry, .refuseLoggedAtomicRetry, .ignoreLoggedKeys].contains(broken) }

    /// Whether a seed has `faults`. Costs far less than its run.
    public func isSuited(by seed: UInt64) -> Bool {
        guard !needsLongCopies || Scenario.hasLongCopies(seed: seed) else { return false }
        guard !needsStuckShards || Scenario.hasStuckShards(seed: seed) else { return false }
        let scenario = Scenario(seed: seed, load: Scenario.Load(load))
        // Other runs never extend the period under load, so they would not test the rule for that.
        guard broken != .stallLearners || scenario.copiesSingleEntries else { return false }
        let planned = scenario.faults
        return faults.allSatisfy { fault in
            guard let times = planned.first(where: { $0.fault == fault })?.times else { return false }
            return fault.definition.strike == nil || times.count >= faults.count { $0 == fault }
        }
    }

    public static func named(_ name: String) -> Mutation? { all.first { $0.name == name } }

    public static let all: [Mutation] =
        consensus + exactlyOnce + engine + zones + recovery + executions + work + atomic + journal

    private static let consensus: [Mutation] = [
        Mutation("vote-before-durable", .voteBeforeDurable, 3, "a vote is sent only when it is on disk"),
        Mutation(
            "stand-before-durable", .standBeforeDurable, 2,
            "a candidate asks for votes only when its own vote is on disk"),
        Mutation(
            "acknowledge-before-durable", .acknowledgeBeforeDurable, 1, "a follower acknowledges only what is on disk"),
        Mutation(
            "count-own-copy-early", .countOwnCopyBeforeDurable, 1, "a leader counts its own copy when it is on disk"),
        Mutation(
            "commit-old-term", .commitOldTermByCount, 8,
            "an earlier term's entry commits only through one of the leader's own"),
        Mutation(
            "read-without-round", .readWithoutRound, 4_805, "a read waits until a quorum confirms the leader",
            faults: [.cutNode, .pause]),
        Mutation(
            "read-by-old-round", .readByOldRound, 4_805, "only responses to a round begun after the read count for it",
            faults: [.pause, .pause]),
        Mutation(
            "serve-before-own-term", .serveBeforeOwnTerm, 32,
            "a leader responds once an entry of its own term is committed", faults: [.terminate, .slowDisk, .delay]),
        Mutation("vote-twice", .voteTwice, 891, "one vote a term", faults: [.crash, .delay]),
        Mutation("vote-for-shorter-log", .voteForShorterLog, 32, "no vote for a log that is less up to date"),
        Mutation(
            "keep-divergent-tail", .keepDivergentTail, 74, "entries that conflict with the leader's log are truncated"),
        Mutation(
            "accept-any-previous", .acceptAnyPrevious, 77, "entries are accepted only if the previous one matches"),
        Mutation("change-two-members", .changeTwoMembers, 304, "one member at a time"),
        Mutation("count-learners", .countLearners, 2, "a learner's copy does not count"),
        Mutation(
            "count-removed-leader", .countRemovedLeader, 22, "a leader that removes itself does not count its own copy",
            faults: [.leaderLeaves]),
        Mutation(
            "commit-beyond-match", .commitBeyondMatch, 2, "a follower commits only entries that match its leader's"),
        Mutation("count-other-terms", .countOtherTerms, 155, "only responses of the leader's own term count"),
        Mutation(
            "follow-older-term", .followOlderTerm, 2_137, "nobody follows a leader of an older term",
            faults: [.cutOneWay, .pause]),
        Mutation(
            "keep-leading-in-new-term", .keepLeadingInNewTerm, 3, "a leader that sees a newer term steps down"),
    ]

    private static let exactlyOnce: [Mutation] = [
        Mutation(
            "forget-sessions", .forgetSessionsAtCheckpoint, 32, "a checkpoint has the sessions and their replies",
            faults: [.crashAll]),
        Mutation("forget-keys", .forgetKeysAtCheckpoint, 3, "a checkpoint has the request keys and their replies"),
        Mutation(
            "execute-expired-session", .executeExpiredSession, 5, "a forgotten session is never treated as a new one"),
        Mutation("tell-uncommitted", .showUncommitted, 3, "nothing uncommitted is shown to anyone"),
        Mutation("decide-retry-again", .decideRetryAgain, 4, "a retry waits for its original"),
        Mutation("accept-other-payload", .acceptOtherPayload, 2, "a request id with another payload is refused"),
        Mutation("keep-lost-proposals", .keepLostProposals, 84, "what was proposed in a lost term is dropped"),
        Mutation("forget-reply-at-once", .forgetReplyAtOnce, 1, "a reply is kept until its client has acknowledged it"),
        Mutation("accept-any-epoch", .acceptAnyEpoch, 27, "a session's epoch comes from its shard"),
        Mutation(
            "forget-ids-at-snapshot", .forgetIDsAtSnapshot, 17, "an installed checkpoint brings its request ids"),
    ]

    private static let engine: [Mutation] = [
        Mutation(
            "call-it-not-committed", .calledNotCommitted, 1_134, "a lost proposal's outcome is unknown",
            faults: [.cutOneWay]),
        Mutation(
            "answer-by-index", .answerByIndexAlone, 281,
            "a caller gets its response from its own entry, by index and term"),
        Mutation(
            "reuse-forward-numbers", .reuseForwardNumbers, 1_314,
            "the number of a forwarded request is never used again",
            faults: [.crash, .crash, .delay, .slowDisk]),
        Mutation("ignore-dialers", .ignoreDialers, 3, "a node that knows nobody responds to those that dial it"),
        Mutation(
            "compare-start-counts", .compareStartCounts, 138,
            "an old copy of a journal is known by its starts, and not by their number alone", faults: [.oldImage]),
        Mutation(
            "forget-peers", .forgetPeers, 3_307, "a node that restarts still knows which processes it has met",
            faults: [.oldImage, .oldImage]),
        Mutation(
            "follow-old-directory", .followOldDirectory, 331, "a node acts on no older directory than it had",
            faults: [.move, .crash]),
        Mutation(
            "give-up-while-member", .giveUpWhileMember, 8,
            "a replica is given up only when its group went on without it"),
        Mutation(
            "born-again", .bornAgain, 104, "a retired replica is not recreated with its group's first members",
            faults: [.move, .move]),
        Mutation(
            "forget-promise", .forgetPromise, 104,
            "a replica that comes back votes for no log without what its predecessor acknowledged",
            faults: [.move, .move]),
        Mutation(
            "forget-tombstone", .forgetTombstone, 104, "a retired replica's vote is remembered",
            faults: [.move, .move]),
        Mutation("ignore-full-disk", .ignoreFullDisk, 7, "a full disk accepts no new command", faults: [.fullDisks]),
        Mutation(
            "obey-unsafe-orders", .obeyUnsafeOrders, 1,
            "members change only while enough others are alive and caught up"),
        Mutation(
            "keep-forwarded", .keepForwarded, 5,
            "a request forwarded to a silent node is sent to the next leader"),
        Mutation(
            "trust-after-reroute", .trustAfterReroute, 8_429,
            "no request is reported as not committed while another node has a copy", faults: [.pause, .fullDisks]),
        Mutation(
            "refuse-logged-retry", .refuseLoggedRetry, 752,
            "a retry waits for its entry, also in a shard that cannot commit", faults: [.cutNode, .lockedDisk]),
        Mutation(
            "ignore-logged-keys", .ignoreLoggedKeys, 44, "no node reports a command in its log as not committed"),
        Mutation(
            "trim-during-catch-up", .trimDuringCatchUp, 13,
            "a leader keeps the log after a checkpoint that it sends until the follower has caught up"),
        Mutation("lose-vote", .losePersistedVote, 1, "the vote is on disk"),
        Mutation("lose-term", .losePersistedTerm, 1, "the term is on disk"),
        Mutation("drop-truncation", .dropTruncation, 74, "a truncation is written to disk"),
    ]

    private static let zones: [Mutation] = [
        Mutation("ignore-zones", .ignoreZones, 27, "a shard's replicas are in different zones", faults: [.zones]),
        Mutation(
            "ignore-zones-of-voters", .ignoreZonesOfVoters, 16, "no zone has most of the directory's voters",
            faults: [.zones]),
        Mutation(
            "ignore-preferred-zone", .ignorePreferredZone, 9, "leaders are in the preferred zone", faults: [.zones]),
    ]

    private static let recovery: [Mutation] = [
        Mutation(
            "recover-with-majority", .recoverWithMajority, 87, "no recovery begins while every group has a majority",
            faults: [.recovery]),
        Mutation(
            "give-up-running-node", .giveUpRunningNode, 1, "a node that responds is not given up", faults: [.recovery]),
        Mutation(
            "recover-without-every-node", .recoverWithoutEveryNode, 13, "every node responds or is given up",
            faults: [.recovery]),
        Mutation("keep-any-log", .keepAnyLog, 12, "a recovery keeps the best remaining log", faults: [.recovery]),
        Mutation(
            "take-over-before-durable", .takeOverBeforeDurable, 44,
            "a takeover waits until all replicas are frozen on disk", faults: [.recovery, .slowDisk]),
        Mutation(
            "campaign-while-frozen", .campaignWhileFrozen, 44, "a frozen replica does not campaign",
            faults: [.recovery]),
        Mutation(
            "accept-other-lineage", .acceptOtherLineage, 1, "nodes of different lineage refuse each other",
            faults: [.recovery]),
        Mutation("forget-lineage", .forgetLineage, 42, "the lineage is on disk", faults: [.recovery]),
    ]

    private static let executions: [Mutation] = [
        Mutation(
            "ignore-suspects", .ignoreSuspects, 3,
            "a request that may have crashed a process is first tried in a fork",
            faults: [.poison]),
        Mutation(
            "condemn-without-proof", .condemnWithoutProof, 134, "a fork that was killed proves nothing",
            faults: [.poison]),
    ]

    private static let work: [Mutation] = [
        Mutation(
            "forget-work", .forgetWork, 9, "a checkpoint has the open messages, timers and effects",
            faults: [.crashAll], load: .purses),
        Mutation(
            "forget-channels", .forgetChannels, 330, "a checkpoint has the numbers of messages from other shards",
            faults: [.crashAll], load: .purses),
        Mutation(
            "erase-despite-proposals", .eraseDespiteProposals, 2,
            "an erasure waits for messages that are only proposed",
            load: .purses),
        Mutation("erase-again", .eraseAgain, 1, "a repeated erasure gets the first receipt", load: .purses),
        Mutation("skip-stored-erasure", .skipStoredErasure, 1, "an entity is loaded with its tombstone", load: .purses),
        Mutation("send-unnumbered", .sendUnnumbered, 17, "a message has one number in all attempts", load: .purses),
        Mutation(
            "follow-up-apart", .followUpApart, 1, "a follow-up completes its message in the same entry",
            load: .purses),
        Mutation(
            "acknowledge-early", .acknowledgeEarly, 32,
            "a receiver keeps its response until the sender has completed the message", load: .purses),
        Mutation(
            "let-message-overtake", .letMessageOvertake, 3, "messages of one entity to another arrive in order",
            load: .purses),
        Mutation(
            "conclude-out-of-order", .concludeOutOfOrder, 342, "follow-ups come in the order of their messages",
            load: .purses),
        Mutation(
            "refuse-unreadable", .refuseUnreadable, 2, "a message stays pending until its receiver can read it",
            load: .changingPurses),
        Mutation(
            "use-foreign-state", .useForeignState, 5, "a state that other code has made is not used", load: .purses),
        Mutation(
            "serve-any-version", .serveAnyVersion, 3, "one version of a kind's code serves a shard at a time",
            load: .purses),
        Mutation(
            "trust-states", .trustStates, 57, "replicas with different states are found and repaired",
            faults: [.wrongState], load: .purses),
        Mutation(
            "forget-rebuilt-states", .forgetRebuiltStates, 24, "a rebuilt state gets into the next checkpoint",
            faults: [.wrongState], load: .purses),
        Mutation(
            "decide-behind-activation", .decideBehindActivation, 1,
            "older code decides nothing after newer code is activated", faults: [.earlyActivation],
            load: .purses),
    ]

    private static let atomic: [Mutation] = [
        Mutation("cut-run-in-message", .cutRunInMessage, 1, "a message goes on to the end of a run", isAtomic: true),
        Mutation("cut-run-in-load", .cutRunInLoad, 1, "a read for a peer goes on to the end of a run", isAtomic: true),
        Mutation("cut-run-in-window", .cutRunInWindow, 1, "only whole runs leave memory", isAtomic: true),
        Mutation(
            "propose-before-all-decided", .proposeBeforeAllDecided, 1, "no command is logged if another one is refused",
            isAtomic: true),
        Mutation("key-on-first-only", .keyOnFirstOnly, 1, "every entity stores the request's key", isAtomic: true),
        Mutation("ignore-tag", .ignoreTag, 2, "an id's tag chooses its shard", isAtomic: true),
        Mutation(
            "refuse-logged-atomic-retry", .refuseLoggedAtomicRetry, 77,
            "an atomic retry waits for its run, also in a shard that cannot commit", isAtomic: true),
    ]

    private static let journal: [Mutation] = [
        Mutation("report-before-flush", .reportBeforeFlush, 3, "a batch is reported when it is flushed"),
        Mutation(
            "keep-torn-batch", .keepTornBatch, 123, "a batch is atomic",
            faults: [.crashAll, .slowDisk]),
        Mutation(
            "go-on-after-write-error", .goOnAfterWriteError, 127, "after an error of write or flush the process ends",
            faults: [.writeError, .crashAll]),
        Mutation("skip-checksums", .skipChecksums, 206, "what is read is verified", faults: [.flippedBit]),
        Mutation(
            "accept-old-image", .acceptOldImage, 138, "an old copy of a journal is refused", faults: [.oldImage]),
        Mutation("stall-learners", .stallLearners, 8, "entries for a learner are read without delay", faults: [.move]),
    ]
}
