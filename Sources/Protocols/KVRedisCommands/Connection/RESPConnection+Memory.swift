import KVRequests
import NIOCore

// What the clients of a listener may leave in its memory, all of them together.

extension RESPConnection {
    /// Whether so much waits for the client that none of its commands are taken before it reads.
    ///
    /// Many clients send a whole pipeline before they read the first reply: that the socket takes no more is no reason yet.
    var hasMuchUnread: Bool {
        // A channel stays writable up to a mebibyte, which is too much if a thousand clients stall.
        if window.queuedBytes > 0, shared.settings.replies?.unread.isHalfUsed == true { return true }
        guard !isWritable else { return false }
        return unreadBytes + output.readableBytes >= shared.settings.unreadBytesMax
            || shared.unreadBytes.isHalfUsed
    }

    /// Counts a change of the output that the socket has not taken.
    func noteQueued(bytes: Int) {
        window.queuedBytes += bytes
        if window.queuedBytes == 0, isWaitedFor { markDirty() }
    }

    /// Frees the buffers that a long pipeline has left.
    func freePipeline() {
        pending.shrink()
        letters = ReplyMailbox.Letters()
        mailbox.free()
    }

    func demand(for tag: UInt64, bytes: Int) -> ReplyDemand { charges?.demand(for: tag, bytes: bytes) ?? .ready }

    func keep(_ charge: ReplyCharge, for tag: UInt64) { charges?.keep(charge, for: tag) }

    /// Takes no commands for a while from a client whose large requests were refused for lack of room.
    ///
    /// Clients that retry at once would otherwise keep the node busy with reading and refusing, so that it never catches up.
    func rest() {
        guard !isResting else { return }
        isResting = true
        loop.eventLoop.assumeIsolated().scheduleTask(in: Self.restTime) { [weak self] in
            self?.isResting = false
            self?.markDirty()
        }
    }

    private static let restTime = TimeAmount.milliseconds(500)

    /// A client that asks and does not read is let go before its replies take all memory.
    func checkOutput() {
        let waiting = unreadBytes + output.readableBytes + pending.stash.readableBytes + longReplies.heldBytes
        guard waiting > shared.settings.outputBytesMax, !hasOverflowed else { return }
        hasOverflowed = true
        isClosing = true
        shared.outputOverflows.add()
        shared.logger.warning(
            "client disconnected: its unread replies exceeded the output limit",
            metadata: .keys([.client: "\(info.id)"])
        )
        // Not at once: this may run inside `submit`, under a command that is being read.
        loop.eventLoop.execute { self.closeNow() }
    }

    /// Replies were written that the client does not read for now.
    func leaveUnread(_ count: Int) {
        unreadBytes += count
        charges?.noteUnread(bytes: unreadBytes)
        noteLoad()
        guard !shared.unreadBytes.add(count), !hasOverflowed else { return }
        hasOverflowed = true
        shared.outputOverflows.add()
        // Not at once: the replies of this turn are being written.
        loop.eventLoop.execute { self.closeNow() }
    }

    /// What waited was read, or nobody is left to read it.
    func forgetUnread() {
        guard unreadBytes > 0 else { return }
        shared.unreadBytes.remove(unreadBytes)
        unreadBytes = 0
        charges?.noteUnread(bytes: 0)
        noteLoad()
    }

    /// Refuses a client that brings what all of them sent of commands that did not run yet past its bound.
    func boundInput() {
        guard !countInput(), !isClosing else { return }
        shared.inputOverflows.add()
        refuse("the server's buffer for incomplete commands is full; try again later")
        input = ByteBuffer()
        queue = nil
        watch.removeAll()
        countInput()
    }

    /// Counts what the client sent of commands that did not run yet: a part of one, those that wait for EXEC, and the keys of WATCH.
    ///
    /// - Returns: false where this one brings that of all clients past its bound.
    @discardableResult
    func countInput() -> Bool {
        let bytes = input.readableBytes + (queue?.byteCount ?? 0) + watch.byteCount
        let held = bytes > Self.inputBytesCounted ? bytes : 0
        guard held != heldBytes else { return true }
        let growth = held - heldBytes
        heldBytes = held
        return shared.heldBytes.add(growth) || growth <= 0
    }

    /// Less than this every client may have; many do for a moment.
    private static let inputBytesCounted = 4 * 1024
}
