import Foundation
import KVClusterSimulation
import KVTestSupport
import Testing

/// A line of a fixture: a planted bug, the seed that shows it, and the invariant that it breaks.
struct RecordedBug {
    private let bug: PlantedBug
    private var seed: UInt64
    private let invariant: String

    /// Checks that each bug of a file in Tests/Fixtures breaks its invariant, in a seed that passes without the bug.
    static func checkAll(in name: String, _ options: SimulationOptions) throws {
        let fixture = Project.file("Tests/Fixtures/\(name)")
        var records = try String(contentsOf: fixture, encoding: .utf8).split(separator: "\n").map(RecordedBug.init)
        for (index, record) in records.enumerated() {
            // Any change of timing alters the runs, so the recorded seed only shortens the search.
            let found = ([record.seed] + Array(1...300)).first { record.isShown(by: $0, options) }
            records[index].seed = try #require(found, "\(record.bug.rawValue) went unnoticed in 300 seeds")
        }
        _ = try Seeds.run(Set(records.map(\.seed)).sorted(), options)
        guard ProcessInfo.processInfo.environment["KV_WRITE_FIXTURES"] != nil else { return }
        try records.map(\.line).joined().write(to: fixture, atomically: true, encoding: .utf8)
    }

    private init(_ line: Substring) throws {
        let fields = line.split(separator: " ", maxSplits: 2).map(String.init)
        try #require(fields.count == 3)
        bug = try #require(PlantedBug(rawValue: fields[0]))
        seed = try #require(UInt64(fields[1]))
        invariant = fields[2]
    }

    private var line: String { "\(bug.rawValue) \(seed) \(invariant)\n" }

    private func isShown(by seed: UInt64, _ options: SimulationOptions) -> Bool {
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
