import KVBase

/// The table of limits on the data path.
///
/// If a setting can change a limit, the table has its default. The simulator shrinks each limit in some seeds, and
/// fails if one is never met; see docs/develop/testing.md. The ceilings of the formats are in `Limits`.
package enum Limit: UInt8, CaseIterable, Sendable {
    // MARK: The size of a request

    case keyBytes
    /// A string that a client sends, and the stored pages of any string.
    case stringBytes
    /// An element of a collection, or any other argument that is not a string's value.
    case elementBytes
    /// A published message.
    case messageBytes
    case commandArguments
    case commandBytes
    /// All arguments of a script or a collection command.
    case argumentBytes
    /// The commands after MULTI, or behind a blocked command.
    case queuedCommandBytes
    case watchedKeys
    case blockingKeys
    case scriptKeys

    // MARK: The work of a request, as the leader judges it

    case atomicBytes
    case atomicReadBytes
    /// One request's memory; a node derives it from `memory.limit`.
    case workingBytes
    case scriptReplyBytes

    // MARK: Applying an entry; changing one of these requires a new feature level

    case collectionReplyBytes
    case transactionReplyBytes
    /// The reads of one collection command, which correspond to a few seconds of work.
    case commandReadBytes
    /// The memory that one collection command accumulates.
    case commandHeldBytes
    /// The rows that one entry rewrites in one tablet.
    case entryRowBytes
    /// The pages that one entry changes in one tablet; one command may change three quarters of that.
    case entryPageBytes
    /// The results that a shard stores for one session.
    case sessionResults
    case sessionResultBytes
    /// How long an upload outlives its latest part.
    case uploadMilliseconds

    // MARK: Queues, which refuse requests while they are full

    /// Every connection of the cluster may have a transaction or script at the leader executor.
    case executorJobs
    case executorBytes
    case coordinatorJobs
    case coordinatorBytes
    case lockWaiters
    case lockWaiterBytes
    case waitingReads
    case waitingScans
    case uncommittedBytes
    /// Requests that wait for a leader or for a moving shard.
    case parkedRequests
    case forwardedRequests

    // MARK: Thresholds, above which work is divided, delayed or moved to a worker

    /// The values of a read of several keys that the home scheduler copies.
    case homeGroupReadBytes
    /// The keys of such a read.
    case homeGroupReadKeys
    /// A reply that the connection's thread reads itself; the replica paces longer ones.
    case directReplyBytes
    /// The keys of one read on the connection's thread.
    case directViewKeys
    /// The strings that one entry reads and rewrites on the home scheduler.
    case homeRowBytes
    /// The requests of a read-only transaction on the home scheduler.
    case homeTransactionBytes
    /// The replies of a read-only transaction on the home scheduler.
    case homeTransactionReplyBytes
    /// The rows that the home scheduler fetches for the coordinator.
    case homeFetchBytes
    case executorRoundBytes
    /// The changes that the leader executor carries into its next round.
    case continuedTrialBytes
    case coordinatorRoundJobs
    case coordinatorRoundBytes
    case coordinatorRoundSlots
    case entryTransactions
    case forwardedMessageBytes
    /// A longer reply travels between nodes in parts.
    case wholeForwardedReplyBytes
    /// The replies that may be under way to one node; heartbeats wait behind them.
    case linkReplyBytes
    /// The keys of a command, the arguments of a script or the commands of an entry that one step of a loop handles.
    case stepKeys

    // MARK: Answers in parts; `AnswerLimits` describes these

    case answerLeaseMilliseconds
    case answerShareBytes
    case listingPartBytes
    case groupReadPartBytes
    case messagePartBytes
    case pushedReplyBytes

    // MARK: A Redis connection, which pauses or divides its work at these

    case requestsInFlight
    case batchRequests
    case batchBytes
    case turnOutputBytes
    case unreadBytes
    case readAheadBytes
    /// The pending replies that may be long.
    case longReplyCommands
    /// The values of an MGET that are gathered before its reply begins.
    case wholeValuesBytes
    /// The commands that are dispatched and wait for their turn.
    case waitingCommandBytes
    /// Successive reads or successive writes in a sequence; a longer run is cheaper as a batch of its own.
    case sequencedRun
    /// A sequence stops once its replies have this size; a single reply may have a quarter of it.
    case sequenceReplyBytes
    /// The keys of one batch that later writes are compared with; more than this count as all keys.
    case guardedKeys

    @inline(__always)
    package var builtIn: Int {
        switch self {
        case .keyBytes: Limits.keyBytesDefault
        case .stringBytes: Limits.stringBytesDefault
        case .elementBytes: Limits.valueBytesMax
        case .messageBytes: Limits.valueBytesDefault
        case .commandArguments: 1 << 20
        case .commandBytes: 2 * Limits.valueBytesMax + (1 << 20)
        case .argumentBytes: Limits.valueBytesMax
        case .queuedCommandBytes: Limits.valueBytesMax
        case .watchedKeys: 65_536
        case .blockingKeys: 1_024
        case .scriptKeys: 65_536
        case .atomicBytes: Limits.valueBytesMax
        case .atomicReadBytes: 256 << 20
        case .workingBytes: .max
        case .scriptReplyBytes: 16 << 20
        case .collectionReplyBytes: Limits.valueBytesMax + 4_096
        case .transactionReplyBytes: Limits.valueBytesMax
        case .commandReadBytes: 2 << 30
        case .commandHeldBytes: 256 << 20
        case .entryRowBytes: Limits.batchBytesMax
        case .entryPageBytes: Limits.stagedCollectionBytesMax
        case .sessionResults: 256
        case .sessionResultBytes: 1 << 20
        case .uploadMilliseconds: 600_000
        case .executorJobs: 65_536
        case .executorBytes: 64 << 20
        case .coordinatorJobs: 4_096
        case .coordinatorBytes: 64 << 20
        case .lockWaiters: 100_000
        case .lockWaiterBytes: 64 << 20
        case .waitingReads: 200_000
        case .waitingScans: 1_000
        case .uncommittedBytes: 64 << 20
        case .parkedRequests: 10_000
        case .forwardedRequests: 100_000
        case .homeGroupReadBytes: 256 << 10
        case .homeGroupReadKeys: 2_048
        case .directReplyBytes: 256 << 10
        case .directViewKeys: 2_048
        case .homeRowBytes: 12 << 20
        case .homeTransactionBytes: 16 << 10
        case .homeTransactionReplyBytes: 64 << 10
        case .homeFetchBytes: 128 << 10
        case .executorRoundBytes: 256 << 10
        case .continuedTrialBytes: 2 << 20
        case .coordinatorRoundJobs: 256
        case .coordinatorRoundBytes: 512 << 10
        case .coordinatorRoundSlots: 1_024
        case .entryTransactions: 16
        case .forwardedMessageBytes: 1 << 20
        case .wholeForwardedReplyBytes: Limits.valueBytesMax + 512 << 10
        case .linkReplyBytes: 4 << 20
        case .stepKeys: 16_384
        case .answerLeaseMilliseconds: 60_000
        case .answerShareBytes: 64 << 20
        case .listingPartBytes: 1 << 20
        case .groupReadPartBytes: 4 << 20
        case .messagePartBytes: 1 << 20
        case .pushedReplyBytes: 512 << 10
        case .requestsInFlight: 1_024
        case .batchRequests: 1_024
        case .batchBytes: 1 << 20
        case .turnOutputBytes: 1 << 20
        case .unreadBytes: 64 << 20
        case .readAheadBytes: 1 << 30
        case .longReplyCommands: 16
        case .wholeValuesBytes: 2 << 20
        case .waitingCommandBytes: 256 << 10
        case .sequencedRun: 64
        case .sequenceReplyBytes: 256 << 10
        case .guardedKeys: 2_048
        }
    }
}
