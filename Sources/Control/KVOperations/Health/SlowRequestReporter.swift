import KVEnvironment
import KVNodeCore
import KVReplication
package import KVRequests
import Logging
import Synchronization

/// Collects slow requests, and logs them periodically, off the request path.
///
/// SENDABLE: touched on the home scheduler only, except for `reports`.
package final class SlowRequestReporter: @unchecked Sendable {
    private let core: NodeCore
    private let reports = Mutex(SlowReports(capacity: SlowRequestLog.standardCapacity))

    init(_ core: NodeCore) {
        self.core = core
    }

    package func noteSlow(_ request: ServedRequest) {
        guard core.settings.timesRequests else { return }
        let isFirst = reports.withLock { reports in
            reports.add(request)
            return reports.requests.count == 1
        }
        // The leader records a slow request only after replying. Defer this call so that the leader's record exists by
        // then and can be extended.
        if isFirst { core.home.execute { [self] in recordReports() } }
    }

    private func recordReports() {
        let (taken, now) = (reports.withLock { $0.take() }, core.host.clock.wallMilliseconds)
        core.host.timings.slow.addOmitted(taken.omittedCount)
        for request in taken.requests { core.host.timings.slow.add(request, at: now) }
    }

    /// Logs the slowest requests since the previous call.
    package func logSlowRequests() {
        assert(core.home.isCurrentOrIdle)
        let fresh = core.host.timings.slow.after(core.health.lastSlowID)
        let (picked, omittedCount) = core.health.pickSlowest(of: fresh)
        for (index, request) in picked.enumerated() {
            var metadata = request.metadata
            if index == picked.count - 1, omittedCount > 0 { metadata["more"] = "\(omittedCount)" }
            core.log.notice("slow request", metadata: metadata)
        }
    }

    package func slowRequests(completion: @escaping @Sendable ([SlowRequestRecord]) -> Void) {
        core.home.perform { [self] in completion(core.host.timings.slow.newestFirst) }
    }
}

extension SlowRequestRecord {
    fileprivate var metadata: Logger.Metadata {
        var metadata: Logger.Metadata = [
            "slow": "\(id)", "operation": "\(operationText)", "key": "\(keyText)",
            "requests": "\(requests)", "total_ms": "\(milliseconds(nanoseconds))",
        ]
        if let served { (metadata["command"], metadata["user"]) = ("\(served.command)", "\(served.user)") }
        guard operation != nil else { return metadata }
        (metadata["group"], metadata["shard"], metadata["index"]) = ("\(group)", "\(shard)", "\(index)")
        for (name, nanoseconds) in stages.named { metadata["\(name)_ms"] = "\(milliseconds(nanoseconds))" }
        return metadata
    }

    private func milliseconds(_ nanoseconds: UInt64) -> String {
        let tenths = (nanoseconds + 50_000) / 100_000
        return "\(tenths / 10).\(tenths % 10)"
    }
}
