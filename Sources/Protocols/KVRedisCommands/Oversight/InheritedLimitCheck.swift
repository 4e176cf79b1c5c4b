import KVAdminModel
import KVBase
import KVRequests
import KVService

/// Measures the keys that an `InheritedLimit` would cover.
///
/// If the sizes of the tables do not settle the matter, it reads the keys with a scan for big keys.
struct InheritedLimitCheck: Sendable {
    let storedBytes: UInt64
    let usage: any UsageService
    /// Runs the next turn of the scan, which takes about a second, unless the client has disconnected.
    let proceed: @Sendable (_ turn: @escaping @Sendable () -> Void) -> Void
    /// Called at most once, on any thread, with nil if the keys fit.
    let completion: @Sendable (_ refusal: String?) -> Void

    func start(_ limit: InheritedLimit, _ eviction: any EvictionService) {
        eviction.boundSize { bytes in
            if let bytes, bytes <= limit.safeBytes { completion(nil) } else { scan(for: limit) }
        }
    }

    private func scan(for limit: InheritedLimit) {
        var query = SpaceQuery()
        (query.databases, query.topCount) = (limit.databases, 1)
        usage.bigKeys(query) { judge($0, by: limit) }
    }

    private func judge(_ result: Result<BigKeys, ServiceError>, by limit: InheritedLimit) {
        let found: BigKeys
        do { found = try result.get() } catch { return completion(limit.refusal(unmeasured: error.message)) }
        let verdict = limit.verdict(
            measuredBytes: found.bytes,
            keyCount: found.keyCount,
            isComplete: found.isFinished && found.missingShards.isEmpty,
            storedBytes: storedBytes
        )
        switch verdict {
        case .fits: completion(nil)
        case .refused(let reason): completion(reason)
        case .dependsOn(let next): scan(for: next)
        case .undecided:
            if let missing = found.missingShards.first { return completion(limit.refusal(unmeasured: missing.reason)) }
            proceed { usage.bigKeys(continuing: found.scan) { judge($0, by: limit) } }
        }
    }
}
