import KVBase
import KVClusterSimulation
import KVTestSupport
import Testing

@Suite("Transactions across groups in simulation")
struct TransactionSimulationTests {
    private static let bugs: [(PlantedBug, RoundInvariant)] = [
        (.decidesInOldGeneration, .storedOnce),
        (.readsWithoutDecision, .serializable),
        (.neverResolves, .locksEnd),
        (.forgetsLastRound, .storedOnce),
        (.abortsWhileDeciding, .storedOnce),
        (.answersFromReleasedShard, .storedOnce),
        (.readsLockedSlot, .serializable),
        (.checksLockOnArrival, .expiryIsFinal),
        (.writesWithoutLock, .serializable),
        (.finishesInFullEntry, .storedOnce),
        (.fetchesWithoutLock, .serializable),
        (.expiresByCoordinator, .expiryIsFinal),
        (.keepsFirstTime, .expiryIsFinal),
        (.freezesLockedShard, .writesAvoidLocks),
        (.waitsForOwnRound, .shortWaits),
        (.admitsHalfAnMSET, .wholeMSET),
        (.remembersWithoutSlot, .ownPages),
        (.finishesUnheldSlot, .ownLocks),
    ]

    /// The options of `scripts/simulate --usual --transactions`.
    private static var options: SimulationOptions {
        var options = SimulationOptions()
        options.useTransactions()
        options.operations = 100
        return options
    }

    /// Some races come about in only half of the seeds, for example if a certain node must win an election.
    private static let raceSeeds: ClosedRange<UInt64> = 1...10

    private func brokenInvariant(seed: UInt64, _ options: SimulationOptions) throws -> String? {
        do { _ = try Simulation.run(seed: seed, options) } catch let violation as SimulationViolation {
            return violation.invariant
        }
        return nil
    }

    @Test(arguments: TransactionRace.allCases)
    func `a race breaks no invariant`(race: TransactionRace) throws {
        var options = SimulationOptions()
        options.race = race
        let played = try Self.raceSeeds.first {
            try brokenInvariant(seed: $0, options) != RoundInvariant.coverage.rawValue
        }
        _ = try Seeds.run([try #require(played)], options)
    }

    @Test(arguments: bugs)
    func `a planted bug breaks its invariant in its race`(bug: PlantedBug, invariant: RoundInvariant) throws {
        var options = SimulationOptions()
        bug.plant(in: &options)
        let found = try Self.raceSeeds.first { try brokenInvariant(seed: $0, options) == invariant.rawValue }
        #expect(found != nil)
    }

    @Test func `no write meets a lock that has timed out on a stalled disk`() throws {
        var options = Self.options
        (options.operations, options.faults) = (40, [.stuckDisk])
        _ = try Seeds.run([11_911], options)
    }

    @Test(.thorough) func `rounds survive faults and moves of shard 0`() throws {
        var options = Self.options
        options.faults.insert(.moves)
        try Seeds.run(Seeds.new(4), options) { [options] in $0.missingOfRounds(with: options.faults).isEmpty }
    }

    @Test(
        .thorough,
        arguments: zip(
            [PlantedBug.forgetsLastRound, .abortsWhileDeciding],
            [RoundInvariant.locksFollowLog, .storedOnce]
        )
    )
    func `the logs of random runs show a planted bug`(bug: PlantedBug, invariant: RoundInvariant) {
        var options = Self.options
        bug.plant(in: &options)
        let violation = #expect(throws: SimulationViolation.self) {
            for seed in UInt64(1)...100 { _ = try Simulation.run(seed: seed, options) }
        }
        #expect(violation?.invariant == invariant.rawValue)
    }
}
