import HoldfastPrimitives

/// Chooses among the strikes that the waiting attempts could take for their roles. It changes nothing.
struct StrikeChoice {
    let plan: TestPlan
    let roles: RoleCoverage
    let callers: Callers
    /// Once the test has passed, only the quick faults are left.
    let isTestRunning: Bool

    private var gate: CommandGate { callers.gate }

    /// The strikes that the attempt's role may meet now, whether or not this attempt can take them.
    func wanted(by attempt: CommandGate.Attempt) -> [Strike] {
        let strikes = plan.allowed(of: attempt.role.map(roles.wanted) ?? [])
        return isTestRunning ? strikes : strikes.filter(\.fault.isQuick)
    }

    /// Those of them that it can take, the most urgent first.
    func needs(of attempt: CommandGate.Attempt) -> [Strike] {
        // Only a test whose server is killed must be able to retry for long, so that one command can take all errors.
        let sparesErrors = !plan.faultsOfRoles.contains(.workload) && attempt.role.map(roles.hasHadEnoughErrors) == true
        return wanted(by: attempt).filter { strike in
            !gate.targets(of: strike, in: attempt).isEmpty
                && !(strike == .killAfterFirstAttempt && callers.isRetryAfterKill)
                && !(strike.fault == .errors && sparesErrors)
        }
    }

    /// The most urgent strike, with all attempts that can share it. The quick strikes come before the long ones.
    func targets(using generator: inout RandomGenerator) -> [Episode.Target] {
        let waiting = gate.waiting
        let choices = waiting.map { needs(of: $0).first { callers.canBear($0.fault) } }
        let strikes = choices.compactMap { $0 }
        guard let first = strikes.filter(\.fault.isQuick).min() ?? strikes.min() else { return [] }
        var targets: [Episode.Target] = []
        for (attempt, choice) in zip(waiting, choices) where choice?.fault == first.fault {
            guard let role = attempt.role else { continue }
            var strike = choice == first ? first : nil
            if first.fault.isLong {
                // Concurrent callers of one role get different responses.
                strike = (needs(of: attempt) + Strike.allCases).first { strike in
                    strike.fault == first.fault && !gate.targets(of: strike, in: attempt).isEmpty
                        && !targets.contains { $0.role == role && $0.strike == strike }
                }
            }
            guard let strike, let position = gate.targets(of: strike, in: attempt).randomElement(using: &generator)
            else { continue }
            targets.append(Episode.Target(attempt: attempt, role: role, strike: strike, position: position))
        }
        return targets
    }
}
