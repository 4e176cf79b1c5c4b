import Foundation
import KVClient

/// Runs one example against the cluster of `make run`, or against the nodes in KV_ENDPOINTS and KV_HTTP_ENDPOINTS.
@main
struct Examples {
    static func main() async {
        let client = KVClient(
            endpoints: endpoints("KV_ENDPOINTS", default: "127.0.0.1:6401,127.0.0.1:6402,127.0.0.1:6403"),
            httpEndpoints: endpoints("KV_HTTP_ENDPOINTS", default: "127.0.0.1:8081,127.0.0.1:8082,127.0.0.1:8083")
        )
        let words = CommandLine.arguments.dropFirst()
        switch (words.first, words.dropFirst().first) {
        case ("elect", let name?): await elect(client, name: name)
        case ("discover", let address?): await discover(client, ownAddress: address)
        case ("config", nil): await reloadConfiguration(client)
        default:
            say("usage: swift run watch elect NAME | discover ADDRESS | config")
            exit(2)
        }
    }

    private static func endpoints(_ variable: String, default text: String) -> [Endpoint] {
        (ProcessInfo.processInfo.environment[variable] ?? text).split(separator: ",").compactMap {
            Endpoint(String($0))
        }
    }
}

/// Prints a line immediately, also into a pipe.
func say(_ line: String) { FileHandle.standardOutput.write(Data((line + "\n").utf8)) }

func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }

/// Repeats `body` until the task is cancelled, and pauses after an error.
func forever(_ body: () async throws -> Void) async {
    while !Task.isCancelled {
        do {
            try await body()
        } catch {
            say("retrying after an error: \(error)")
            try? await Task.sleep(for: .seconds(1))
        }
    }
}

extension KVClient {
    /// All keys with a prefix, and the position from which a watch misses no later change.
    func listing(_ prefix: String) async throws -> (rows: [ScanPage.Row], position: ChangePosition) {
        let query = ScanQuery(prefix: Array(prefix.utf8))
        var page = try await scan(query)
        // There is no position while the stream is off, and a watch then reports that.
        var listing = (rows: page.rows, position: page.position ?? .oldest)
        while let cursor = page.cursor {
            page = try await scan(query, cursor: cursor)
            listing.rows += page.rows
        }
        return listing
    }
}
