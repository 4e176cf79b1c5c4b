import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    @Suite struct `the loss of two of three zones` {
        private let settings = ["placement.replicas=3", "cluster.shards=24", "placement.shards_per_group=2"]
        private let login = ["KVCTL_USER": "root", "KVCTL_PASSWORD": "root-password"]

        private func kvctl(_ cluster: TestCluster, _ words: String..., input: String = "") throws -> Command {
            let environment = cluster.environment.merging(login) { $1 }
            return try Command.run(
                Programs.kvctl,
                words,
                input: Array(input.utf8),
                environment: environment,
                within: 90
            )
        }

        @Test(.thorough) func `is shown in a few lines, and one command recovers from it`() throws {
            try TestCluster.run(nodes: 6, settings: settings, options: ["--zones", "3"]) { cluster in
                for number in 0..<40 { _ = try cluster.askUntilServed(1, ["SET", "key\(number)", "value \(number)"]) }
                try cluster.waitForRest { $0.groups.count >= 12 }
                try cluster.kvctl("user", "add", "root", "--admin", input: Array("root-password\n".utf8))
                    .successfulText()
                try kvctl(cluster, "auth", "enable").successfulText()
                let needless = try kvctl(cluster, "cluster", "recover", "--accept-data-loss")
                #expect(needless.code == 5 && needless.errors.contains("needs no recovery"), "\(needless.everything)")

                for id in [2, 3, 5, 6] { try cluster.signal(id, SIGKILL) }
                let preview = try kvctl(cluster, "cluster", "recover")
                let loss = "nodes 2,3,5,6, including all of zones rack-b, rack-c"
                #expect(preview.code == 1 && preview.text.contains(loss), "\(preview.everything)")
                let status = try kvctl(cluster, "status")
                #expect(status.code == 6 && status.text.split(separator: "\n").count < 8, "\(status.everything)")
                #expect(status.text.contains("lost:      \(loss)") && status.text.contains("'kvctl cluster recover'"))

                let plan = String(try #require(preview.errors.firstMatch(of: /--plan (\w+)/)).1)
                #expect(try kvctl(cluster, "cluster", "recover", "--accept-data-loss", "--plan", "0").code == 5)
                try kvctl(cluster, "cluster", "recover", "--accept-data-loss", "--plan", plan).successfulText()
                try kvctl(cluster, "put", "first", "write").successfulText()
                let keys = try kvctl(cluster, "scan", "key").successfulText()
                #expect((0..<40).allSatisfy { keys.contains("key\($0)") }, "\(keys)")

                try cluster.script("start", "2", "--no-wait")
                #expect(
                    Poll.until(30) { cluster.log(2, bytes: 1 << 20).contains("kvctl member add 2") },
                    "\(cluster.log(2))"
                )
                // The survivor has kept its process id through the restart, and still obeys signals.
                try cluster.signal(4, SIGTERM)
                #expect(
                    Poll.until(30) { cluster.log(4, bytes: 1 << 20).contains("signal SIGTERM") },
                    "\(cluster.log(4))"
                )
            }
        }
    }
}
