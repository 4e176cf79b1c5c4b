import Foundation
import KVHistoryClient
import Testing

extension EndToEnd {
    @Suite struct `clients of Redis Sentinel` {
        private func master(at node: TestCluster.Node) throws -> RESPConnection.Answer {
            try RESPConnection(port: node.respSentinel, within: 30).ask("SENTINEL", "get-master-addr-by-name", "jobs")
        }

        /// Waits until the sentinels of all these nodes name the leader, and returns the leader.
        private func awaitAgreement(of nodes: [TestCluster.Node], in cluster: TestCluster) throws -> TestCluster.Node {
            var leader: TestCluster.Node?
            let agrees = try Poll.until(30) {
                leader = try cluster.leader().map { try cluster.node($0) }
                guard let port = leader?.resp else { return false }
                return try nodes.allSatisfy { try master(at: $0) == .list([.text("127.0.0.1"), .text("\(port)")]) }
            }
            try #require(agrees)
            return try #require(leader)
        }

        @Test func `sentinels replace a killed leader, and a node that is cut off sends its clients away`() throws {
            try TestCluster.run(settings: ["resp_sentinel.master_name=jobs"], isPatient: false, hasSentinels: true) {
                cluster in
                let first = try awaitAgreement(of: cluster.nodes, in: cluster)
                let survivors = cluster.nodes.filter { $0.id != first.id }
                let subscriber = try RESPConnection(port: survivors[0].respSentinel, within: 30)
                _ = try subscriber.ask("SUBSCRIBE", "+switch-master")
                try cluster.script("kill", "\(first.id)")
                #expect(try subscriber.answer().description.contains("\"jobs 127.0.0.1 \(first.resp) 127.0.0.1 "))

                let second = try awaitAgreement(of: survivors, in: cluster)
                #expect(try cluster.askUntilServed(second.id, ["SET", "key", "1"]) == .ok)
                let client = try RESPConnection(port: second.resp, within: 30)
                #expect(try client.ask("PING") == .simple("PONG"))
                for node in survivors where node.id != second.id { try cluster.signal(node.id, SIGSTOP) }
                #expect(Poll.until(30) { client.socket.isClosedByOther })
                #expect(try master(at: second) == .none)
            }
        }
    }
}
