import KVBase
import KVController
import KVRequests

/// Compares the data of the cluster that serves in the end with the clients' history and the accepted preview.
struct SiteAudit {
    /// The greatest difference between two logged times: the clocks' offsets, and their rounding.
    private static let skewNanosecondsMax = UInt64(SiteRun.clockOffsetMillisecondsMax + 1) * 1_000_000

    let bank: SiteBank
    let history: SiteHistory
    /// Nil if no recovery took place, so that nothing may be lost.
    let promise: RecoveryOperator.Promise?

    /// Returns the events that the data shows.
    func check(_ rows: [ScanPage.Row], _ state: ControllerState) throws -> [SiteCount] {
        var values: [String: String] = [:]
        for row in rows {
            values[String(decoding: row.key, as: UTF8.self)] = String(decoding: row.value, as: UTF8.self)
        }
        var (balances, events) = ([Int: Int](), Set<SiteCount>())
        // When the first operation succeeded that is lost, and when the last one was sent that is kept.
        var (firstLost, lastKept) = (UInt64.max, UInt64(0))
        let kept = promise.map { history.completed($0.kept) } ?? history.newest
        for operation in bank.operations {
            let stored = operation.parts.filter { values.removeValue(forKey: $0.receipt.key) != nil }
            let missing = operation.parts.map(\.receipt).filter { receipt in !stored.contains { $0.receipt == receipt }
            }
            for (receipt, amount) in stored { balances[receipt.account, default: 0] += amount }
            try SiteInvariant.invented.require(stored.isEmpty || !operation.isRefused, "\(operation) has taken effect")
            if operation.sentAt < promise?.acceptedAt ?? 0 {
                if !missing.isEmpty { firstLost = min(firstLost, operation.acknowledgedAt ?? .max) }
                if !stored.isEmpty { lastKept = max(lastKept, operation.sentAt) }
            }
            for receipt in missing { try checkLoss(of: receipt, in: operation, kept) }
            if !missing.isEmpty, operation.acknowledgedAt != nil { events.insert(.writesLost) }
            guard !stored.isEmpty, !missing.isEmpty else { continue }
            let mayBeTorn = promise?.keepsTransactionsWhole == false && !operation.isAfterRecovery
            try SiteInvariant.whole.require(mayBeTorn, "\(operation) lacks \(missing)")
            events.insert(.tornAfterWarning)
        }
        try SiteInvariant.order.require(
            promise?.hasCommonCut != true || lastKept <= firstLost || lastKept - firstLost <= Self.skewNanosecondsMax,
            "a write that succeeded at \(firstLost / 1_000_000) ms is lost, but one from \(lastKept / 1_000_000) ms is kept"
        )
        // Each transfer adds up to 0, so the sum is right if all transfers are whole and all balances match.
        for account in 0..<SiteBank.accountCount {
            let (found, expected) = (values.removeValue(forKey: SiteBank.key(of: account)), balances[account] ?? 0)
            try SiteInvariant.invented.require(
                found ?? "0" == "\(expected)",
                "account \(account) has \(found ?? "nothing"), and its receipts add up to \(expected)"
            )
        }
        try SiteInvariant.invented.require(values.isEmpty, "no client has written \(values)")
        let index = min(kept[.controller] ?? 0, history.lastControllerIndex)
        let setting = history.controller.value(at: index)?.records[SiteOperator.recordName].version
        try SiteInvariant.preview.require(
            state.records[SiteOperator.recordName].version >= setting ?? 0,
            "group 0 lacks version \(setting ?? 0) of a setting"
        )
        return SiteCount.allCases.filter(events.contains)
    }

    private func checkLoss(
        of receipt: SiteBank.Receipt,
        in operation: SiteBank.Operation,
        _ kept: SiteHistory.Cut
    ) throws {
        let slot = Slot(key: Array(receipt.key.utf8))
        if !operation.isAfterRecovery, promise?.loses(slot) == true { return }
        if let time = operation.acknowledgedAt {
            let text = "\(receipt.key) was acknowledged at \(time / 1_000_000) ms"
            try SiteInvariant.preview.require(promise != nil && !operation.isAfterRecovery, text)
            try SiteInvariant.writesBeforePoint.require(
                time >= promise?.point ?? 0,
                "\(text), before \(promise as Any)"
            )
        }
        guard let position = history.receipts[receipt] else { return }
        // The preview has warned of this: the group has passed the shard on, and the next group lacks it.
        if promise?.preview.warnings.contains(where: { $0.contains("just moved") }) == true,
            history.hasPassedOn(slot, from: position.group, within: kept)
        {
            return
        }
        try SiteInvariant.preview.require(!position.isWithin(kept), "\(receipt.key) is at \(position), within \(kept)")
    }
}
