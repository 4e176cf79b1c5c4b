import KVBase
import KVRequests
import NIOCore

// Runs commands into a `Capture`, so that their requests can be submitted as one.

extension RESPConnection {
    /// Runs an action now or, inside a transaction or a script, once that has taken effect.
    func afterCommit(_ action: @escaping @Sendable () -> Void) {
        if let capture { capture.actions.append(action) } else { action() }
    }

    /// Runs a read as a transaction, so that the log orders it after the connection's earlier writes.
    func readBehindWrite(_ index: Int, _ arguments: Arguments) throws(RESPError) {
        let first = batch.items.count
        let capture = Capture()
        capture.isSingle = true
        run(index, arguments, capture)
        try submit(capture, from: first, in: nil, mayBeView: false)
    }

    /// Runs a command into a capture; an error becomes the command's reply.
    func run(_ command: CommandQueue.Queued, _ capture: Capture) {
        command.withArguments { run(command.index, $0, capture) }
    }

    func run(_ index: Int, _ arguments: Arguments, _ capture: Capture) {
        self.capture = capture
        defer { self.capture = nil }
        do throws(RESPError) {
            try invoke(index, arguments)
        } catch {
            let line = error.text
            capture.reply({ output, _ in output.writeError(line) }, isRESP3: isRESP3)
        }
    }

    /// Joins the batch's items from `first` on into one request; with `mayBeView`, pure reads bypass the log.
    func submit(
        _ capture: Capture,
        from first: Int,
        in stamp: SessionStamp?,
        mayBeView: Bool
    ) throws(RESPError) {
        let count = batch.items.count - first
        guard count > 0 || capture.actions.isEmpty else {
            // The actions follow the connection's earlier writes, like those of any transaction.
            let sequence = expectCustom()
            let detail = Aggregate(parts: 1, keepsValues: false)
            detail.capture = capture
            (pending[sequence].shape, pending[sequence].aggregate) = (.transaction, detail)
            return runAlone(sequence) { [unowned self] in complete(sequence << 20, Reply(.done)) }
        }
        guard count > 0 else {
            return reply { output, isRESP3 in
                let empty = Reply(.done)
                output.write(empty, capture, isRESP3: isRESP3, now: shared.settings.now)
            }
        }
        let isLong = batch.outgrowsTransaction(from: first)
        guard !isLong || stamp == nil else {
            batch.removeItems(from: first)
            let limits = "\(SessionLimits.transactionRequestsMax) requests or \(Limits.valueBytesMax) bytes"
            throw .line("EXECABORT a session cannot hold a transaction of over \(limits)")
        }
        let (slot, items) = (batch.items[first].slot, batch.items.indices[first...])
        let hasOneSlot = items.allSatisfy { batch.items[$0].slot == slot }
        let isSimple = items.allSatisfy { batch.items[$0].operation.mayBeInTransaction }
        guard hasOneSlot && isSimple || stamp == nil, hasOneSlot || !shared.settings.isRedirecting else {
            batch.removeItems(from: first)
            throw hasOneSlot
                ? .line("EXECABORT a session cannot hold scripts, MSETNX or keys of several slots") : .crossSlot
        }
        capture.changesNothing = stamp == nil && batch.onlyReads(from: first)
        let layout = !hasOneSlot && isSimple && !isLong && capture.checks == 0 ? service.shardLayout : nil
        if let layout, batch.mayChain(from: first, in: layout) {
            let tag = expect(parts: batch.chainLength(from: first), .chain, .write)
            pending[tag >> 20].aggregate?.capture = capture
            return batch.joinAsChain(from: first, tag: tag)
        }
        let detail = Aggregate(parts: 1, keepsValues: false)
        detail.capture = capture
        guard hasOneSlot, isSimple, !isLong else {
            let tag = expect(.transaction, .write, detail)
            if layout?.hasLeaderExecutor == true {
                batch.joinForExecutor(from: first, tag: tag)
            } else {
                batch.joinAcrossSlots(from: first, tag: tag)
            }
            if isLong { batch.requireForLast(FeatureLevel.largeWrites) }
            return sendLastAlone()
        }
        let isView = mayBeView && capture.changesNothing
        let tag = expect(.transaction, isView ? .read : .write, detail)
        // All slots are equal, so they can be joined.
        _ = batch.joinAsTransaction(from: first, flags: isView ? .allOrNothing : [], tag: tag)
        if let stamp { batch.putLastInSession(stamp) }
    }
}
