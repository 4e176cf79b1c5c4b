import KVRequests
import KVSimulation

/// The limits that a seed shrinks.
struct LimitPlan: CustomStringConvertible {
    private(set) var values: [Limit: Int] = [:]

    /// Shrinks nothing.
    init() {}

    init(_ random: SeededRandomness, focus: Limit, hasLongStrings: Bool) {
        // Refusals hide the paths behind them, so most seeds shrink only a few of the limits that refuse.
        let share = [0.05, 0.15, 0.3][random.below(3)]
        for limit in Limit.allCases where random.chance(limit.refusal == nil ? 0.4 : share) {
            let range = limit.shrunkRange
            values[limit] = range.lowerBound + random.below(1 + random.below(range.count))
        }
        values[focus] = focus.shrunkRange.lowerBound
        // A transaction may always use twice its limit on writes.
        if focus == .workingBytes { values[.atomicBytes] = Limit.atomicBytes.shrunkRange.lowerBound }
        // As with the built-in values, one part of a long reply must fit into the limits of a command.
        let commandLimits: [Limit] = [.commandReadBytes, .commandHeldBytes, .collectionReplyBytes]
        if commandLimits.contains(focus) { values[.listingPartBytes] = nil }
        for limit in commandLimits where hasLongStrings || values[.listingPartBytes] != nil { values[limit] = nil }
        // Likewise, an entry must hold one part of an upload, which has up to 64 pages.
        if hasLongStrings { values[.entryPageBytes] = values[.entryPageBytes].map { max($0, 6_000) } }
        // These limits would keep a round from reaching its size.
        if focus == .coordinatorRoundBytes {
            for limit in [Limit.coordinatorJobs, .coordinatorBytes, .coordinatorRoundJobs, .coordinatorRoundSlots] {
                values[limit] = nil
            }
        }
        // Stored strings may always grow to the length of an element.
        if let bytes = values[.stringBytes] { values[.elementBytes] = min(bytes, values[.elementBytes] ?? bytes) }
        if values[.wholeForwardedReplyBytes] != nil, values[.pushedReplyBytes] == nil {
            values[.pushedReplyBytes] = Limit.pushedReplyBytes.shrunkRange.upperBound
        }
    }

    var description: String {
        Limit.allCases.compactMap { limit in values[limit].map { "\(limit) \($0)" } }.joined(separator: ", ")
    }
}

extension Limit {
    /// Values that the clients' requests sometimes exceed.
    fileprivate var shrunkRange: ClosedRange<Int> {
        switch self {
        case .keyBytes: 100...ModelCommand.keyPaddingBytes
        case .stringBytes: 4_200...12_000
        case .elementBytes: 1_000...5_000
        case .messageBytes: 50...200
        case .commandArguments: 12...24
        case .commandBytes, .argumentBytes, .queuedCommandBytes, .atomicBytes, .scriptReplyBytes: 2_000...12_000
        case .watchedKeys, .blockingKeys, .scriptKeys, .stepKeys, .sessionResults: 1...2
        case .atomicReadBytes, .commandReadBytes: 2_000...40_000
        case .workingBytes: 100...10_000
        case .collectionReplyBytes, .transactionReplyBytes: 1_000...12_000
        case .commandHeldBytes: 100...2_000
        case .entryRowBytes, .entryPageBytes: 3_000...20_000
        case .sessionResultBytes: 100...2_000
        case .uploadMilliseconds: 1...30
        case .executorJobs, .coordinatorJobs, .lockWaiters, .waitingScans, .parkedRequests: 1...3
        case .executorBytes: 2_000...20_000
        case .uncommittedBytes: 100...5_000
        case .coordinatorBytes, .lockWaiterBytes: 10...500
        case .waitingReads, .forwardedRequests: 4...20
        case .groupReadPartBytes, .homeGroupReadBytes, .homeTransactionReplyBytes, .homeFetchBytes: 10...1_000
        case .executorRoundBytes, .continuedTrialBytes, .coordinatorRoundBytes, .forwardedMessageBytes: 10...1_000
        case .directReplyBytes, .homeRowBytes, .homeTransactionBytes: 10...1_000
        case .coordinatorRoundJobs, .coordinatorRoundSlots, .entryTransactions, .homeGroupReadKeys, .directViewKeys:
            1...2
        case .wholeForwardedReplyBytes, .linkReplyBytes: 2_000...8_000
        case .answerLeaseMilliseconds: 600...1_500
        case .answerShareBytes: 1_000...8_000
        case .listingPartBytes, .wholeValuesBytes: 10...1_000
        case .messagePartBytes, .pushedReplyBytes, .batchBytes, .turnOutputBytes: 200...2_000
        case .requestsInFlight: 2...10
        case .batchRequests, .longReplyCommands, .sequencedRun, .guardedKeys: 1...4
        case .waitingCommandBytes: 200...8_000
        case .sequenceReplyBytes: 40...4_000
        case .unreadBytes, .readAheadBytes: 1_000...16_000
        }
    }
}
