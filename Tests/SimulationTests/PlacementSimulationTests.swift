import Foundation
import KVClusterSimulation
import Testing

@Suite("Placed clusters in simulation")
struct PlacementSimulationTests {
    /// A line of the fixture: a planted bug, the seed that shows it, and the invariant that it breaks.
    private struct Record {
        let bug: PlantedBug
        var seed: UInt64
        let invariant: String

        init(_ line: Substring) throws {
            let fields = line.split(separator: " ", maxSplits: 2).map(String.init)
            try #require(fields.count == 3)
            bug = try #require(PlantedBug(rawValue: fields[0]))
            seed = try #require(UInt64(fields[1]))
            invariant = fields[2]
        }

        var line: String { "\(bug.rawValue) \(seed) \(invariant)\n" }

        func isShown(by seed: UInt64) -> Bool {
            var planted = options
            bug.plant(in: &planted)
            do {
                _ = try Simulation.run(seed: seed, planted)
                return false
            } catch {
                return (error as? SimulationViolation)?.invariant == invariant
            }
        }
    }

    private static let fixture = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
        .appendingPathComponent("../Fixtures/placement-bugs.txt")

    /// The options of `scripts/simulate --placement`.
    private static var options: SimulationOptions {
        var options = SimulationOptions()
        options.faults.insert(.placement)
        options.operations = 1_000
        return options
    }

    @Test func `groups move under faults without a violation`() throws {
        let totals = try SimulationTests.run(1...12, Self.options)
        #expect(totals.ok >= 12 * 100)
        #expect(totals.snapshots >= 12)
    }

    @Test func `a leader that crashed after a change of members can send the snapshot that its majority needs`() throws
    {
        #expect(try SimulationTests.run([1_516], Self.options).snapshots > 0)
    }

    @Test func `a seed repeats its run exactly`() throws {
        #expect(try Simulation.run(seed: 3, Self.options).table == Simulation.run(seed: 3, Self.options).table)
    }

    @Test func `each planted bug breaks its invariant in a seed that passes without the bug`() throws {
        var records = try String(contentsOf: Self.fixture, encoding: .utf8).split(separator: "\n").map(Record.init)
        for (index, record) in records.enumerated() {
            // Any change of timing alters the runs, so the recorded seed only shortens the search.
            let found = ([record.seed] + Array(1...300)).first(where: record.isShown)
            records[index].seed = try #require(found, "\(record.bug.rawValue) went unnoticed in 300 seeds")
        }
        _ = try SimulationTests.run(Set(records.map(\.seed)).sorted(), Self.options)
        guard ProcessInfo.processInfo.environment["KV_WRITE_FIXTURES"] != nil else { return }
        try records.map(\.line).joined().write(to: Self.fixture, atomically: true, encoding: .utf8)
    }
}
