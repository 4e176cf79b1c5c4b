import KVRequests

/// The limit that a seed aims at, and what the run needs in order to meet it.
///
/// Consecutive seeds take the limits in turn, so that a batch meets even those that chance seldom reaches.
struct LimitFocus {
    /// The limits that only several requests together meet get more turns.
    private static let turns = Limit.allCases + seldomMet + seldomMet
    private static let seldomMet: [Limit] = [
        .coordinatorJobs, .coordinatorBytes, .coordinatorRoundBytes, .lockWaiterBytes, .waitingScans, .linkReplyBytes,
        .stringBytes,
    ]

    let limit: Limit
    private(set) var needsGroups = false
    private(set) var needsLongStrings = false
    /// The only type of the run's keys, if it matters.
    private(set) var keyKind: SessionKeys.Kind?
    private(set) var favourite: RequestMaker.Kind?

    /// The first seed from `first` on that aims at the limit.
    static func seed(aimingAt limit: Limit, from first: UInt64) -> UInt64 {
        var seed = first
        while LimitFocus(seed: seed).limit != limit { seed += 1 }
        return seed
    }

    init(seed: UInt64) {
        limit = Self.turns[Int(seed % UInt64(Self.turns.count))]
        switch limit {
        case .stringBytes, .uploadMilliseconds, .answerLeaseMilliseconds, .answerShareBytes:
            (needsLongStrings, favourite) = (true, .command)
        case .coordinatorJobs, .coordinatorBytes, .coordinatorRoundJobs, .coordinatorRoundBytes, .coordinatorRoundSlots,
            .homeFetchBytes:
            (needsGroups, favourite) = (true, .transaction)
        case .lockWaiters, .lockWaiterBytes: (needsGroups, favourite) = (true, .watchedTransaction)
        case .blockingKeys: (keyKind, favourite) = (.list, .blockingPop)
        case .watchedKeys: favourite = .watchedTransaction
        case .waitingCommandBytes, .sequencedRun, .sequenceReplyBytes: favourite = .mixedPipeline
        case .waitingScans: favourite = .keyCount
        case .sessionResults, .sessionResultBytes: favourite = .sessionWrite
        case .executorJobs, .executorBytes, .atomicReadBytes, .scriptReplyBytes, .entryPageBytes:
            (keyKind, favourite) = (.list, .script)
        case .commandHeldBytes, .commandReadBytes, .collectionReplyBytes:
            (keyKind, favourite) = (.set, .transaction)
        case .entryRowBytes, .transactionReplyBytes, .homeTransactionBytes, .homeTransactionReplyBytes,
            .entryTransactions:
            (keyKind, favourite) = (.string, .transaction)
        case .groupReadPartBytes, .homeGroupReadBytes, .stepKeys: (keyKind, favourite) = (.string, .command)
        case .linkReplyBytes, .directReplyBytes, .directViewKeys, .homeGroupReadKeys:
            (keyKind, favourite) = (.string, .reads)
        case .workingBytes: (needsGroups, keyKind) = (true, .string)
        default: break
        }
    }
}
