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
