import Foundation
import KVRaft
import KVTestSupport
import Testing

/// Compares every decision that a Raft group makes with a recording, so that a refactoring cannot change behaviour.
///
/// Other tests check correctness; the tests here catch an extra message, a late probe or a worse hint. After an
/// intended change, record again with KV_RECORD_RUNS=1 and say so in the commit.
struct RecordedRunTests {
    private static let file = Project.file("Tests/Fixtures/recorded-runs.txt")
    private static let seeds: [UInt64] = Array(1...150)
    private static let stepsEach = 150
    private static let pieces = 12

    /// A digest for each part of a run, to locate a difference.
    private static func pieces(of seed: UInt64) throws -> [String] {
        var chaos = try Chaos(seed: seed, changesMembership: seed % 3 != 1, isVaried: true)
        return try (0..<pieces).map { _ in
            try chaos.run(steps: stepsEach)
            return String(chaos.digest, radix: 16)
        }
    }

    @Test func `recorded runs repeat decision by decision`() throws {
        if ProcessInfo.processInfo.environment["KV_RECORD_RUNS"] != nil {
            let lines = try Self.seeds.map { seed in
                "\(seed) \(try Self.pieces(of: seed).joined(separator: " "))\n"
            }
            try lines.joined().write(to: Self.file, atomically: true, encoding: .utf8)
        }
        let recorded = try String(contentsOf: Self.file, encoding: .utf8).split(separator: "\n")
        #expect(recorded.count == Self.seeds.count)
        for line in recorded {
            let words = line.split(separator: " ").map(String.init)
            let seed = try #require(UInt64(words[0]))
            let found = try Self.pieces(of: seed)
            guard let place = found.indices.first(where: { words.dropFirst().dropFirst($0).first != found[$0] }) else {
                continue
            }
            Issue.record(
                "seed \(seed) decides otherwise between steps \(place * Self.stepsEach) and \((place + 1) * Self.stepsEach)"
            )
            return
        }
    }
}
