import KVTelemetry
import Synchronization

/// The calls of one command, for INFO commandstats.
struct CommandTotal: Sendable {
    let name: String
    var count: UInt64
    var failed: UInt64
    var microseconds: Double
}

extension RESPShared {
    /// The calls of each command since the start.
    var commandTotals: [CommandTotal] {
        zip(table.commands, operations).map { command, metrics in
            CommandTotal(
                name: command.name,
                count: OperationOutcome.allCases.reduce(0) { $0 + metrics.total($1) },
                failed: metrics.total(.failed) + metrics.total(.unknown),
                microseconds: metrics.latency.read().sum * 1_000_000
            )
        }
    }

    /// The calls since CONFIG RESETSTAT; the metrics share these counters, so they are never reset themselves.
    var recentCommandTotals: [CommandTotal] {
        // Read first, so that no total is older.
        let baseline = totalsAtReset.withLock { $0 }
        var totals = commandTotals
        for (index, before) in baseline.enumerated() {
            totals[index].count -= before.count
            totals[index].failed -= before.failed
            totals[index].microseconds -= before.microseconds
        }
        return totals
    }

    /// CONFIG RESETSTAT.
    func resetStatistics() {
        totalsAtReset.withLock { [totals = commandTotals] in $0 = totals }
        errors.removeAll()
    }
}
