import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `frameworks written for Redis` {
        @Test(
            .thorough,
            .enabled(
                if: ForeignClients.hasJobQueues,
                "no .build/python with Celery and RQ; scripts/python-environment makes it"
            )
        )
        func `Celery and RQ keep their promises when the leader is killed`() throws {
            let python = try #require(ForeignClients.python)
            // The script has shorter deadlines of its own, after which it stops its processes.
            let run = try Command.run(
                python,
                ["scripts/apps", "celery", "rq", "--seconds", "3", "--kill-every", "3"],
                environment: Patience.variables().merging(["KVNODE": Programs.kvnode]) { $1 },
                within: 400
            )
            let rows = try run.successfulText().split(separator: "\n")
            #expect(rows.filter { $0.hasSuffix("passed") }.count == 2, "\(run.everything)")
            #expect(run.errors.contains("the leader"), "\(run.everything)")
        }

        @Test(.thorough, .needs("ccache", "gcc", "python3"))
        func `ccache shares objects of 50 MiB through three nodes, also after the leader is killed`() throws {
            let run = try Command.run(
                try #require(ForeignClients.systemPython),
                ["scripts/apps", "ccache", "--one-group", "--seconds", "1", "--kill-every", "1"],
                environment: Patience.variables().merging(["KVNODE": Programs.kvnode]) { $1 },
                within: 400
            )
            #expect(try run.successfulText().hasSuffix("passed\n"), "\(run.everything)")
        }
    }
}
