import Foundation
import Testing

extension EndToEnd {
    @Suite struct `addresses that change` {
        /// Gives a stopped node a new peer address in the configurations of `readers`, and returns it.
        private func move(_ id: Int, from old: [String], in readers: [Int], _ cluster: TestCluster) throws -> String {
            let new = "127.0.0.1:\(try TakenPort.free(1)[0])"
            for reader in readers {
                let path = try cluster.node(reader).config
                var text = try String(contentsOfFile: path, encoding: .utf8)
                for address in old { text = text.replacingOccurrences(of: address, with: new) }
                try Data(text.utf8).write(to: URL(filePath: path))
            }
            return new
        }

        /// Launches nodes with extra arguments, waits until they serve reads, and stops them.
        private func startOnce(_ arguments: [Int: [String]], _ cluster: TestCluster) throws {
            var processes: [Process] = []
            defer {
                for process in processes {
                    process.terminate()
                    process.waitUntilExit()
                }
            }
            for (id, words) in arguments { processes.append(try cluster.launch(id, words)) }
            for id in arguments.keys { #expect(try cluster.askUntilServed(id, ["GET", "before"]) == .text("all")) }
        }

        private func expectListed(_ addresses: [Int: String], _ cluster: TestCluster) throws {
            for (id, address) in addresses {
                let isListed = Poll.until(20) {
                    (try? cluster.kvctl("member", "list"))?.text.contains(" \(id)  \(address) ") == true
                }
                let listed = try cluster.kvctl("member", "list")
                #expect(isListed, "node \(id) at \(address): \(listed.everything)")
            }
        }

        @Test func `one node moves, then all at once, and they find each other with their data`() throws {
            try TestCluster.run { cluster in
                let client = try RESPConnection(port: cluster.node(1).resp)
                #expect(try client.ask("SET", "before", "all") == .ok)
                try cluster.waitCaughtUp()
                func first(_ id: Int) throws -> String { "127.0.0.1:\(try cluster.node(id).peer)" }

                // Move only node 3. The other nodes' configurations keep its old address.
                try cluster.script("stop", "3")
                let one = try move(3, from: [first(3)], in: [3], cluster)
                try cluster.script("start", "3")
                try expectListed([3: one], cluster)
                #expect(try client.ask("SET", "during", "one") == .ok)
                try cluster.waitCaughtUp()

                try cluster.script("stop")
                var all: [Int: String] = [:]
                for id in 1...3 {
                    all[id] = try move(
                        id,
                        from: [first(id), one].prefix(id == 3 ? 2 : 1).map { $0 },
                        in: [1, 2, 3],
                        cluster
                    )
                }
                // The flag is needed only once, but is still accepted later.
                try startOnce([1: ["--moved"], 2: [], 3: []], cluster)
                try cluster.script("start")
                try expectListed(all, cluster)
                for id in 1...3 { #expect(try cluster.askUntilServed(id, ["GET", "during"]) == .text("one")) }
            }
        }
    }
}
