import Foundation
import KVClusterSimulation
import Testing

/// Runs batches of seeds, and reports a violation with the command that repeats it.
enum Seeds {
    /// The first of today's seeds; it changes daily unless KV_SIMULATION_FROM is set.
    static let firstNew: UInt64 =
        ProcessInfo.processInfo.environment["KV_SIMULATION_FROM"].flatMap { UInt64($0) }
        ?? 1_000_000 + UInt64(Date().timeIntervalSince1970 / 86_400) * 1_000

    static func new(_ count: Int) -> Range<UInt64> { firstNew..<(firstNew + UInt64(count)) }

    static func run(_ seeds: some Sequence<UInt64>, _ options: SimulationOptions) throws -> SimulationTotals {
        var totals = SimulationTotals()
        for seed in seeds {
            do {
                totals.add(try Simulation.run(seed: seed, options))
            } catch {
                let again = "scripts/simulate --seeds 1 --from \(seed) \(options.arguments)"
                Issue.record("seed \(seed): \(error)\nrepeat with: \(again)")
                throw error
            }
        }
        return totals
    }

    /// Runs `seeds`, and then further seeds until `isEnough` returns true.
    ///
    /// Events happen at random, so a fixed number of seeds would fail on some days. The test fails if 40 extra seeds
    /// are not enough. If `isEnough` checks an event's frequency, its threshold must scale with `runs`.
    @discardableResult
    static func run(
        _ seeds: Range<UInt64>,
        _ options: SimulationOptions,
        sourceLocation: SourceLocation = #_sourceLocation,
        until isEnough: (SimulationTotals) -> Bool
    ) throws -> SimulationTotals {
        var totals = try run(seeds, options)
        for seed in seeds.upperBound..<(seeds.upperBound + 40) where !isEnough(totals) {
            totals.add(try run([seed], options))
        }
        #expect(isEnough(totals), "too little happened: \(totals)", sourceLocation: sourceLocation)
        return totals
    }
}
