import KVAdminModel
import KVBase
import KVRequests
import KVService

/// Measures the keys that an `InheritedLimit` would cover, with a scan for big keys.
struct InheritedLimitCheck: Sendable {
    /// Each turn of the scan takes about a second, and the client waits meanwhile.
    private static let turnsMax = 10

    let limit: InheritedLimit
    let storedBytes: UInt64
    let usage: any UsageService
    /// Called once, on any thread, with nil if the keys fit.
    let completion: @Sendable (_ refusal: String?) -> Void

    func start() {
        var query = SpaceQuery()
        (query.databases, query.topCount) = (limit.databases, 1)
        usage.bigKeys(query) { judge($0, turn: 1) }
    }

    private func judge(_ result: Result<BigKeys, ServiceError>, turn: Int) {
        let scan: BigKeys
        do { scan = try result.get() } catch { return completion(limit.refusal(unmeasured: error.message)) }
        let isComplete = scan.isFinished && scan.missingShards.isEmpty
        switch limit.verdict(measuredBytes: scan.bytes, isComplete: isComplete, storedBytes: storedBytes) {
        case .fits: completion(nil)
        case .refused(let reason): completion(reason)
        case .undecided where scan.isFinished || turn == Self.turnsMax:
            completion(limit.refusal(unmeasured: scan.missingShards.first?.reason ?? "measuring them takes too long"))
        case .undecided: usage.bigKeys(continuing: scan.scan) { judge($0, turn: turn + 1) }
        }
    }
}
