import KVAccess
import KVBase
import KVRequests
import KVService

/// Raises the feature level for a client whose trimming is refused without `RequestFlags.trimsInPlace`.
///
/// A lone command is sent again with the flag. A command in a pipeline or a transaction cannot be repeated in its place,
/// so it keeps its refusal, and the client's next attempt gets the flag.
struct TrimRetry: SessionPart {
    struct State {
        /// A copy of the last lone command that may trim.
        fileprivate var kept = RequestBatch()
    }

    let session: RedisSession
    private var state: State {
        get { session.trimRetryState }
        nonmutating _modify { yield &session.trimRetryState }
    }

    var hasCopy: Bool { !session.trimRetryState.kept.items.isEmpty }

    @inline(never)
    func keep(_ batch: borrowing RequestBatch) {
        forget()
        if batch.items.count == 1 { state.kept.append(contentsOf: batch) }
    }

    func forget() { state.kept.removeAll(keepingAtMost: 1 << 10) }

    /// Takes the error of any command; returns true if the command is sent again instead.
    func repeats(_ tag: UInt64, after error: ServiceError) -> Bool {
        let sequence = tag >> 20
        guard session.pipeline.featureLevel < FeatureLevel.largeRemovals, mayHaveTrimmed(sequence) else { return false }
        // The level cannot rise while a member is too old or absent, and the flag would then fail even short trims.
        session.pipeline.batch.trimsInPlace = false
        guard error.concernsRewriting, service.shardLayout.hasSequences else { return false }
        guard state.kept.items.first?.tag == tag, sequence + 1 == session.replies.tail else {
            session.pipeline.batch.trimsInPlace = true
            return false
        }
        var batch = exchange(&state.kept, with: RequestBatch())
        batch.letLastTrimInPlace()
        session.pipeline.holdCommands(until: sequence)
        // The refusal may arrive in the middle of applying an entry.
        loop.execute { [batch] in service.submit(batch, to: session) { loop.submit($0, from: session) } }
        return true
    }

    private func mayHaveTrimmed(_ sequence: UInt64) -> Bool {
        if let capture = session.replies[aggregateOf: sequence]?.capture { return capture.mayTrim }
        let index = Int(session.replies[sequence].command)
        return index < shared.table.commands.count
            && ["xadd", "xtrim", "ltrim"].contains(shared.table.commands[index].name)
    }
}
