import Foundation
import KVTestSupport
import Testing

extension EndToEnd {
    /// Checks the client library's example and reference documentation.
    @Suite struct `the client library` {
        private static let expected =
            "hello\ncounted to 10\nquickstart/count 2 bytes\nquickstart/greeting 5 bytes\nquickstart/once 1 bytes\n"

        private func quickstart(_ resp: [Int], _ http: [Int], _ more: [String: String] = [:]) throws -> Command {
            let addresses = [("KV_ENDPOINTS", resp), ("KV_HTTP_ENDPOINTS", http)].map { name, ports in
                (name, ports.map { "127.0.0.1:\($0)" }.joined(separator: ","))
            }
            let environment = more.merging(addresses) { $1 }
            return try Command.run(Programs.quickstart, [], environment: environment, within: 60)
        }

        @Test func `has an example that says what it should`() throws {
            try TestCluster.run { cluster in
                let ran = try quickstart(cluster.nodes.map(\.resp), cluster.nodes.map(\.http))
                #expect(ran.code == 0 && ran.text == Self.expected, "\(ran.everything)")
            }
        }

        @Test(.thorough, .needs("openssl", "curl"))
        func `has an example that says the same to a closed cluster`() throws {
            try SecureCluster.run { cluster in
                let (resp, http) = (cluster.nodes.map(\.resp), cluster.nodes.map(\.http))
                let ran = try quickstart(resp, http, cluster.clientEnvironment)
                #expect(ran.code == 0 && ran.text == Self.expected, "\(ran.everything)")
                let unauthenticated = try quickstart(resp, http, ["KV_CA": cluster.authority])
                #expect(
                    unauthenticated.code != 0 && unauthenticated.errors.contains("NOAUTH"),
                    "\(unauthenticated.everything)"
                )
            }
        }

        @Test(.thorough) func `has a reference without a dead link`() throws {
            let folder = try TemporaryFolder()
            defer { folder.remove() }
            let made = try Command.run(
                Programs.root.appending(path: "scripts/reference").path,
                [folder.file("reference").path],
                environment: ["KV_BUILT": "1"],
                within: 120
            )
            #expect(made.code == 0, "\(made.everything)")
            let page = folder.file("reference/documentation/kvclient/index.html").path
            #expect(FileManager.default.fileExists(atPath: page))
        }
    }
}
