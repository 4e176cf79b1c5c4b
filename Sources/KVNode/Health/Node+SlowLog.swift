import KVBase
import KVReplication
import KVService
import Logging

// The slow-request log: groups note what was slow, the node says it now and then, off the request path.

extension Node {
    /// Logs what became slow since the last look.
    func logSlowRequests() {
        let fresh = host.timings.slow.after(health.lastSlowID)
        let (picked, omittedCount) = health.pickSlowest(of: fresh)
        for (index, request) in picked.enumerated() {
            var metadata = request.metadata
            if index == picked.count - 1, omittedCount > 0 { metadata["more"] = "\(omittedCount)" }
            log.notice("slow request", metadata: metadata)
        }
    }
}

extension SlowRequest {
    fileprivate var metadata: Logger.Metadata {
        var metadata: Logger.Metadata = [
            "slow": "\(id)", "operation": "\(operation)", "key": "\(keyText)", "group": "\(group)", "shard": "\(shard)",
            "index": "\(index)", "requests": "\(requests)", "total_ms": "\(milliseconds(stages.total))",
        ]
        for (name, nanoseconds) in stages.named { metadata["\(name)_ms"] = "\(milliseconds(nanoseconds))" }
        return metadata
    }

    private func milliseconds(_ nanoseconds: UInt64) -> String {
        let tenths = (nanoseconds + 50_000) / 100_000
        return "\(tenths / 10).\(tenths % 10)"
    }
}
