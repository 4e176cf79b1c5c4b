import KVAdminHTTP
import KVArchive
import KVBase
import KVNode
import KVPosix
import KVRedisCommands
import KVService
import KVTLS
import KVTelemetry
import Logging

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
    ///
    /// The event of a flush, and a further log line, say how to undo the flush.
    func recordTimeline(as id: NodeID, _ certificates: TLSContexts?, _ archive: ArchiveService, _ log: Logger) {
        startTimeline { certificates.map { UInt64(clamping: $0.expiry.ends) * 1_000 } }
        AuditTrail.observe { [self] fields in
            guard var text = AuditSentence.text(for: fields, on: id.description) else { return }
            if let advice = FlushAdvice(audited: fields)?.text(hasSchedule: archive.hasSchedule) {
                text += " " + advice
                // Like the audit line, this line ignores the log level.
                var log = log
                log.logLevel = .notice
                log.notice("a client flushes keys", metadata: ["undo": "\(advice)"])
            }
            record(TimelineEvent(.admin, text))
        }
    }
}
