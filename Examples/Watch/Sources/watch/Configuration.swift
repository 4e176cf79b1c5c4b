import Foundation
import KVClient

private struct Settings: Decodable {
    let workers: Int
}

/// Configuration that reloads: one key holds all settings as JSON, so that they change atomically.
///
/// If the value is invalid or missing, or if the cluster is unreachable, the last good settings stay in use.
func reloadConfiguration(_ client: KVClient) async {
    let key = "config/app"
    var seenVersion: UInt64 = 0

    func load(_ value: [UInt8], version: UInt64) {
        // The stream may repeat changes that the listing already had.
        guard version > seenVersion else { return }
        seenVersion = version
        guard let settings = try? JSONDecoder().decode(Settings.self, from: Data(value)), settings.workers > 0 else {
            return say("version \(version) is invalid; keeping the previous settings")
        }
        say("version \(version) has \(settings.workers) workers")
    }

    // If the stream is compacted, the inner loop ends and the key is read again.
    await forever {
        let (rows, position) = try await client.listing(key)
        seenVersion = 0
        for row in rows where text(row.key) == key { load(row.value, version: row.version) }
        for try await case .change(let event) in client.changes(key: key, from: position) {
            // A superseded event has no value, and a later event follows.
            if let value = event.value { load(value, version: event.revision) }
        }
    }
}
