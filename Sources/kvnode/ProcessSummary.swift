import KVAdminHTTP
import KVBase
import KVNode
import KVPosix
import KVRedisCommands
import KVService
import KVTLS
import KVTelemetry

extension Node {
    /// Adds this process's traffic and resource use to the node summary.
    func reportProcess(_ metrics: MetricRegistry, _ clock: PosixClock) {
        let startedAt = clock.monotonicNanoseconds
        let untimed = RESPShared.waitingCommandNames
        setProcessReader {
            let totals = metrics.operationTotals(untimed: untimed)
            var process = NodeSummary.Process()
            process.uptimeMilliseconds = (clock.monotonicNanoseconds - startedAt) / 1_000_000
            process.processorMicroseconds = HostProcess.processorNanoseconds / 1_000
            process.residentBytes = HostProcess.residentBytes
            (process.requests, process.failures) = (totals.count, totals.failures)
            process.latencyCounts = totals.latencyCounts
            return process
        }
    }

    /// Starts to record traffic and events for the console, including the administrative changes that this process
    /// audits.
    func recordTimeline(as id: NodeID, _ certificates: TLSContexts?) {
        startTimeline { certificates.map { UInt64(clamping: $0.expiry.ends) * 1_000 } }
        AuditTrail.observe { [self] fields in
            if let text = AuditSentence.text(for: fields, on: id.description) { record(TimelineEvent(.admin, text)) }
        }
    }
}
