import Foundation
import KVBase
import KVClusterSimulation
import KVTestSupport
import Testing

/// A line of a fixture: a planted bug, the seed that shows it, and the invariant that it breaks.
struct RecordedBug {
    private let bug: PlantedBug
    private var seed: UInt64
    private let invariant: String

    /// Checks each planted bug listed in a fixture file.
    ///
    /// Some seed must violate the expected invariant with the bug enabled, and pass without it. If this build lacks
    /// the bug, only the second part is checked.
    static func checkAll(in name: String, _ options: SimulationOptions) throws {
        let fixture = Project.file("Tests/Fixtures/\(name)")
        var records = try String(contentsOf: fixture, encoding: .utf8).split(separator: "\n").map(RecordedBug.init)
        for (index, record) in records.enumerated() where try !BugPatches.lack("\(record.bug)") {
            // Try the recorded seed first. Any timing change can invalidate it, so fall back to a search.
            let found = ([record.seed] + Array(1...300)).first { record.isShown(by: $0, options) }
            records[index].seed = try #require(found, "\(record.bug.name) went unnoticed in 300 seeds")
        }
        _ = try Seeds.run(Set(records.map(\.seed)).sorted(), options)
        guard ProcessInfo.processInfo.environment["KV_WRITE_FIXTURES"] != nil else { return }
        try records.map(\.line).joined().write(to: fixture, atomically: true, encoding: .utf8)
    }

    private init(_ line: Substring) throws {
        let fields = line.split(separator: " ", maxSplits: 2).map(String.init)
        try #require(fields.count == 3)
        bug = try #require(PlantedBug(name: fields[0]))
        seed = try #require(UInt64(fields[1]))
        invariant = fields[2]
    }

    private var line: String { "\(bug.name) \(seed) \(invariant)\n" }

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
