import KVEnvironment
import KVSimulation
import KVStorage
import KVTabletHarness
import Testing

@testable import KVNodeCore

@Test func `the check of tables follows a new rate, even in the middle of a pause or a check`() throws {
    let harness = try TabletHarness(seed: 1) { $0.compactsAutomatically = false }
    for _ in 0..<2 {
        try harness.writeRandomly(ranges: false)
        harness.tablet.flush()
        harness.run()
    }
    let (world, domain) = (SimulatedWorld(seed: 1), SimulatedDomain("n1"))
    let (workers, home) = (world.makeWorkerPool("pool", in: domain), world.makeScheduler("home", in: domain))
    let checker = SSTableChecker(bytesPerSecond: 0, workers: workers, home: home, now: 0)
    func checkedBytes(atSecond second: UInt64, rate: UInt64) -> UInt64 {
        let before = checker.checkedBytes
        checker.bytesPerSecond = rate
        checker.tick([harness.tablet], now: second * 1_000_000_000)
        checker.bytesPerSecond = 0
        _ = world.runUntilIdle()
        return checker.checkedBytes - before
    }
    #expect(checkedBytes(atSecond: 400, rate: 0) == 0)
    #expect(checkedBytes(atSecond: 401, rate: 1) > 2)
    #expect(checkedBytes(atSecond: 402, rate: 1) == 0)
    #expect(checkedBytes(atSecond: 403, rate: 1 << 20) > 0)
}

@Test func `the check of tables resumes after a restart`() throws {
    let harnesses = try (UInt64(1)...2).map { seed in
        let harness = try TabletHarness(seed: seed) { ($0.compactsAutomatically, $0.values) = (false, nil) }
        for _ in 0..<3 {
            try harness.writeRandomly(ranges: false)
            harness.tablet.flush()
            harness.run()
        }
        return harness
    }
    let (world, domain) = (SimulatedWorld(seed: 1), SimulatedDomain("n1"))
    let (workers, home) = (world.makeWorkerPool("pool", in: domain), world.makeScheduler("home", in: domain))
    /// Starts a new checker, which checks one table in each step and takes a further step to leave a tablet.
    func checkedBytes(steps: UInt64) -> UInt64 {
        let checker = SSTableChecker(bytesPerSecond: 1, workers: workers, home: home, now: 0)
        for step in 1...steps {
            checker.tick(harnesses.map(\.tablet), now: step * 10_000_000_000_000)
            _ = world.runUntilIdle()
        }
        return checker.checkedBytes
    }
    let all = harnesses.reduce(0) { $0 + $1.tablet.statistics.fileBytes }
    #expect(checkedBytes(steps: 5) + checkedBytes(steps: 3) == all)
    #expect(harnesses.allSatisfy { $0.tablet.resumedCheck() == nil })
}
