import KVBase
import KVRequests

// Some commands have their connection to themselves: the lane does not keep them in order with other writes, or they block.

/// A command that starts when all earlier commands are answered; later commands wait for its answer.
struct LoneCommand {
    let sequence: UInt64
    /// Nil once it has started.
    var start: (() -> Void)?
}

extension RESPConnection {
    /// Whether a command must not be taken yet, because a lone command is unanswered.
    @inline(__always)
    var isTakenByLoneCommand: Bool { loneCommand.map { pending.contains($0.sequence) } ?? false }

    /// Calls `start` once the command with this reply slot is the oldest.
    func runAlone(_ sequence: UInt64, _ start: @escaping () -> Void) {
        submitBatch()
        loneCommand = LoneCommand(sequence: sequence, start: start)
        startLoneCommand()
    }

    func startLoneCommand() {
        guard loneCommand?.sequence == pending.head, let start = loneCommand?.start.take() else { return }
        start()
    }

    /// Throws unless keys of several slots may be used together on this listener.
    func requireSpanning() throws(RESPError) {
        if shared.settings.isRedirecting { throw .crossSlot }
    }

    /// Sends the batch's last request to the leader's lane; inside a transaction or a script it is only marked.
    func spanSlots() {
        batch.makeLastSpanSlots()
        if capture == nil { sendLastAlone() }
    }

    func sendLastAlone() {
        let lone = batch.takeLast()
        let sequence = lone.items[0].tag >> 20
        if pending[sequence].access == .write {
            (batched.writes, submitted.writes) = (batched.writes - 1, submitted.writes + 1)
        } else {
            (batched.reads, submitted.reads) = (batched.reads - 1, submitted.reads + 1)
        }
        runAlone(sequence) { [unowned self] in service.submit(lone, to: self) }
    }
}
