import Foundation
import KVClient

/// Writes, reads, counts and lists on the local cluster: `make run` in one terminal, `swift run` here in another.
///
/// Set KV_ENDPOINTS and KV_HTTP_ENDPOINTS to use another cluster, and KV_CA, KV_USER and KV_PASSWORD for a secured one.
/// scripts/check-quickstart builds and runs this example.
@main
struct Quickstart {
    static func main() async throws {
        let environment = ProcessInfo.processInfo.environment
        var configuration = KVClient.Configuration(
            endpoints: endpoints(environment["KV_ENDPOINTS"] ?? "127.0.0.1:6401,127.0.0.1:6402,127.0.0.1:6403"),
            httpEndpoints: endpoints(environment["KV_HTTP_ENDPOINTS"] ?? "127.0.0.1:8081,127.0.0.1:8082,127.0.0.1:8083")
        )
        if let authority = environment["KV_CA"] { configuration.tls = try ClientTLS(authorityFile: authority) }
        if let user = environment["KV_USER"], let password = environment["KV_PASSWORD"] {
            configuration.credentials = .password(user: user, password: password)
        }
        let client = KVClient(configuration)

        try await client.put("quickstart/greeting", "hello", timeToLive: .seconds(60))
        let greeting = try await client.get("quickstart/greeting")
        print(String(decoding: greeting ?? [], as: UTF8.self))

        // Concurrent requests share one connection. Each increment counts once even if a node dies, because nodes
        // recognize a retried write by its sequence number.
        try await client.delete("quickstart/count")
        let highest = try await withThrowingTaskGroup(of: Int64.self) { group in
            for _ in 0..<10 { group.addTask { try await client.increment("quickstart/count") } }
            var highest: Int64 = 0
            for try await sum in group { highest = max(highest, sum) }
            return highest
        }
        print("counted to \(highest)")

        do {
            try await client.put("quickstart/once", "v")
        } catch {
            guard error.isOutcomeUnknown else { throw error }
            print("no node answered in time: read before you write again")
        }
        let page = try await client.scan(ScanQuery(prefix: Array("quickstart/".utf8)))
        for row in page.rows { print(String(decoding: row.key, as: UTF8.self), row.value.count, "bytes") }
        await client.shutdown()
    }

    private static func endpoints(_ text: String) -> [Endpoint] {
        text.split(separator: ",").compactMap { Endpoint(String($0)) }
    }
}
