import KVTelemetry
import Synchronization

/// The calls of one command, for INFO commandstats.
struct CommandTotal: Sendable {
    let name: String
    var count: Int
    var failed: Int
    var rejected: Int
    var microseconds: Double
}

extension RESPShared {
    /// The call statistics of each command since the node started.
    ///
    /// Rejected calls are added to the metrics only at the end of the event loop's turn, so a count can briefly be too
    /// low.
    var commandTotals: [CommandTotal] {
        zip(zip(table.commands, operations), oversight.extraCalls.all).map { row, extra in
            let (command, metrics) = row
            return CommandTotal(
                name: command.name,
                count: max(0, OperationOutcome.allCases.reduce(extra.calls) { $0 + Int(metrics.total($1)) }),
                failed: max(0, Int(metrics.total(.failed) + metrics.total(.unknown)) + extra.failed),
                rejected: extra.rejected,
                microseconds: metrics.latency.read().sum * 1_000_000
            )
        }
    }

    /// The call statistics of each command since the last CONFIG RESETSTAT.
    ///
    /// The underlying counters cannot be reset, because the metrics use them too. Their values at the time of the reset
    /// are subtracted instead.
    var recentCommandTotals: [CommandTotal] {
        // Read the baseline first, so that a concurrent reset cannot make it newer than the totals.
        let baseline = totalsAtReset.withLock { $0 }
        var totals = commandTotals
        for (index, before) in baseline.enumerated() {
            totals[index].count = max(0, totals[index].count - before.count)
            totals[index].failed = max(0, totals[index].failed - before.failed)
            totals[index].rejected -= before.rejected
            totals[index].microseconds -= before.microseconds
        }
        return totals
    }

    /// Counts the commands of a script.
    func count(_ tally: CallTally) {
        oversight.extraCalls.add(tally)
        for (word, times) in tally.errors where times > 0 { errors.count(word[...], times: times) }
    }

    /// Resets the statistics, as requested by CONFIG RESETSTAT.
    func resetStatistics() {
        totalsAtReset.withLock { [totals = commandTotals] in $0 = totals }
        errors.removeAll()
        service.status {
            self.expiredKeysAtReset.store($0.storage.expiredKeys, ordering: .relaxed)
            self.evictedKeysAtReset.store($0.storage.evictedKeys, ordering: .relaxed)
        }
        oversight.lazyFreeing.resetCount()
    }
}
