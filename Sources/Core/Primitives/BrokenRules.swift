/// Rules that a test breaks on purpose, to check that the simulator notices.
///
/// Only the simulator sets them, in the settings of one run. Release builds have no such switch, except those that
/// `tools/simulate` makes for its own program.
package struct BrokenRules: OptionSet, Hashable, Sendable {
    package let rawValue: UInt128
    package init(rawValue: UInt128) { self.rawValue = rawValue }
    private init(_ bit: UInt128) { rawValue = 1 << bit }

    #if DEBUG || MUTATIONS
        /// Whether this program can break a rule at all.
        package static let areCompiled = true

        /// Whether a test has broken this rule.
        package func contains(_ rule: BrokenRules) -> Bool { rawValue & rule.rawValue != 0 }
    #else
        package static let areCompiled = false

        @inlinable package func contains(_: BrokenRules) -> Bool { false }
    #endif

    // Consensus.
    package static let voteBeforeDurable = BrokenRules(0)
    package static let standBeforeDurable = BrokenRules(1)
    package static let acknowledgeBeforeDurable = BrokenRules(2)
    package static let countOwnCopyBeforeDurable = BrokenRules(3)
    package static let commitOldTermByCount = BrokenRules(4)
    package static let readWithoutRound = BrokenRules(5)
    package static let readByOldRound = BrokenRules(6)
    package static let serveBeforeOwnTerm = BrokenRules(7)
    package static let voteTwice = BrokenRules(8)
    package static let voteForShorterLog = BrokenRules(9)
    package static let keepDivergentTail = BrokenRules(10)
    package static let acceptAnyPrevious = BrokenRules(11)
    package static let changeTwoMembers = BrokenRules(12)
    package static let countLearners = BrokenRules(13)
    package static let countRemovedLeader = BrokenRules(14)
    package static let commitBeyondMatch = BrokenRules(15)
    package static let countOtherTerms = BrokenRules(16)
    package static let followOlderTerm = BrokenRules(17)
    package static let keepLeadingInNewTerm = BrokenRules(18)

    // Exactly once.
    package static let forgetSessionsAtCheckpoint = BrokenRules(20)
    package static let forgetKeysAtCheckpoint = BrokenRules(21)
    package static let executeExpiredSession = BrokenRules(22)
    package static let showUncommitted = BrokenRules(23)
    package static let decideRetryAgain = BrokenRules(24)
    package static let acceptOtherPayload = BrokenRules(25)
    package static let keepLostProposals = BrokenRules(26)
    package static let forgetReplyAtOnce = BrokenRules(27)
    package static let forgetIDsAtSnapshot = BrokenRules(28)
    package static let acceptAnyEpoch = BrokenRules(29)

    // Engine and directory.
    package static let calledNotCommitted = BrokenRules(30)
    package static let answerByIndexAlone = BrokenRules(31)
    package static let reuseForwardNumbers = BrokenRules(32)
    package static let followOldDirectory = BrokenRules(33)
    package static let giveUpWhileMember = BrokenRules(34)
    package static let bornAgain = BrokenRules(35)
    package static let forgetTombstone = BrokenRules(36)
    package static let ignoreFullDisk = BrokenRules(37)
    package static let obeyUnsafeOrders = BrokenRules(38)
    package static let losePersistedVote = BrokenRules(39)
    package static let losePersistedTerm = BrokenRules(40)
    package static let dropTruncation = BrokenRules(41)
    package static let installUnverified = BrokenRules(42)
    package static let forgetPromise = BrokenRules(43)
    package static let ignoreDialers = BrokenRules(44)
    package static let compareStartCounts = BrokenRules(45)
    package static let forgetPeers = BrokenRules(46)
    package static let trimDuringCatchUp = BrokenRules(47)
    package static let keepForwarded = BrokenRules(48)
    package static let trustAfterReroute = BrokenRules(49)
    package static let refuseLoggedRetry = BrokenRules(55)
    package static let refuseLoggedAtomicRetry = BrokenRules(56)
    package static let ignoreLoggedKeys = BrokenRules(57)

    // Placement.
    package static let ignoreZones = BrokenRules(100)
    package static let ignoreZonesOfVoters = BrokenRules(101)
    package static let ignorePreferredZone = BrokenRules(102)
    package static let ignoreKinds = BrokenRules(103)
    package static let ignoreCopysets = BrokenRules(104)

    // Executions that crash processes.
    package static let ignoreSuspects = BrokenRules(58)
    package static let condemnWithoutProof = BrokenRules(59)

    // Messages, timers and effects.
    package static let forgetWork = BrokenRules(64)
    package static let forgetChannels = BrokenRules(65)
    package static let sendUnnumbered = BrokenRules(66)
    package static let followUpApart = BrokenRules(67)
    package static let acknowledgeEarly = BrokenRules(69)
    package static let letMessageOvertake = BrokenRules(70)
    package static let concludeOutOfOrder = BrokenRules(68)
    package static let refuseUnreadable = BrokenRules(73)

    // Erasures.
    package static let eraseDespiteProposals = BrokenRules(71)
    package static let skipStoredErasure = BrokenRules(86)
    package static let eraseAgain = BrokenRules(72)

    // Versions of a kind's code.
    package static let useForeignState = BrokenRules(74)
    package static let serveAnyVersion = BrokenRules(75)
    package static let decideBehindActivation = BrokenRules(76)
    package static let trustStates = BrokenRules(77)
    package static let forgetRebuiltStates = BrokenRules(123)

    // Atomic requests.
    package static let cutRunInMessage = BrokenRules(80)
    package static let cutRunInLoad = BrokenRules(81)
    package static let cutRunInWindow = BrokenRules(82)
    package static let proposeBeforeAllDecided = BrokenRules(83)
    package static let keyOnFirstOnly = BrokenRules(84)
    package static let ignoreTag = BrokenRules(85)

    // Recovery from a lost majority.
    package static let campaignWhileFrozen = BrokenRules(110)
    package static let keepAnyLog = BrokenRules(111)
    package static let takeOverBeforeDurable = BrokenRules(112)
    package static let recoverWithMajority = BrokenRules(113)
    package static let giveUpRunningNode = BrokenRules(114)
    package static let recoverWithoutEveryNode = BrokenRules(115)
    package static let acceptOtherLineage = BrokenRules(116)
    package static let forgetLineage = BrokenRules(117)
    package static let followDirectoryWhileFrozen = BrokenRules(118)
    package static let trustOldReports = BrokenRules(119)
    package static let ignoreKnownCommit = BrokenRules(120)
    package static let reuseLostWorkNumbers = BrokenRules(121)
    package static let guessLostAnswer = BrokenRules(122)

    // The simulated journal.
    package static let reportBeforeFlush = BrokenRules(50)
    package static let keepTornBatch = BrokenRules(51)
    package static let goOnAfterWriteError = BrokenRules(52)
    package static let skipChecksums = BrokenRules(53)
    package static let acceptOldImage = BrokenRules(54)
    package static let stallLearners = BrokenRules(60)
}
