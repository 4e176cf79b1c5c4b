import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    /// Runs each soak-test script for a short time.
    @Suite struct `long runs in short` {
        private static let programs = [
            "KVNODE": Programs.kvnode, "KVCTL": Programs.kvctl,
            "KVCHAOS": Programs.kvnode.replacing("/kvnode", with: "/kvchaos"),
        ]

        private func script(
            _ name: String,
            _ arguments: [String],
            variables: [String: String] = [:],
            within seconds: Double
        ) throws -> Command {
            try Command.run(
                Programs.root.appending(path: "scripts/\(name)").path,
                arguments,
                environment: Self.programs.merging(variables) { $1 },
                within: seconds
            )
        }

        @Test func `the checker of pipelines finds lost, repeated and reordered commands`() throws {
            let python = try #require(ForeignClients.systemPython)
            try Command.run(python, ["scripts/lib/pipeline_load_test.py"]).successfulText()
        }

        @Test(.thorough) func `chaos on real processes leaves a linearizable history and equal replicas`() throws {
            let run = try script(
                "chaos",
                ["--minutes", "0.35", "--seed", "11", "--only", "kill,halt,cut,cut-one-way,restart,join-and-leave"],
                within: 240
            )
            #expect(run.code == 0, "\(run.everything)")
            #expect(run.text.contains("verdict: linearizable"), "\(run.everything)")
        }

        @Test(.thorough) func `chaos while groups move between six nodes loses no key, event or transfer`() throws {
            let faults = ["--watch", "--transfers", "--seed", "11", "--only", "move,drain,kill,cut,join-and-leave"]
            let run = try script("chaos", ["--nodes", "6", "--placement", "--minutes", "0.35"] + faults, within: 300)
            #expect(try run.successfulText().contains("verdict: linearizable"), "\(run.everything)")
            #expect(run.text.contains("were told to every consumer"), "\(run.everything)")
            #expect(run.text.contains("restored backups have the right sum"), "\(run.everything)")
        }

        @Test(.long)
        func `a cluster's life from one node to a restored cluster loses nothing and reads as in the transcript`()
            throws
        {
            let run = try script(
                "membership-transcript",
                ["--records", "100"],
                variables: Patience.variables(),
                within: 400
            )
            try #require(run.code == 0, "\(run.everything)")
            try Transcript.expect(run.text, isAs: "membership.txt")
        }
    }
}
