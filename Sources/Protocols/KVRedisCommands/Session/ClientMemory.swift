/// Charges a client's buffers to the listener's input budget and to `maxmemory-clients`.
struct ClientMemory: SessionPart {
    struct State {
        /// This client's share of the listener's input budget.
        fileprivate var heldBytes = 0
        /// The memory that was last reported to `maxmemory-clients`.
        fileprivate var chargedBytes = 0
        /// False after CLIENT NO-EVICT ON.
        fileprivate var isEvictable = true
    }

    let session: RedisSession
    private var state: State {
        get { session.memoryState }
        nonmutating _modify { yield &session.memoryState }
    }

    /// Input up to this size is not charged, because many clients briefly hold that much.
    private static let inputBytesCounted = 4 * 1024

    func setEvictable(_ isEvictable: Bool) { state.isEvictable = isEvictable }

    /// Reports a change of this client's memory to `maxmemory-clients`.
    @inline(__always)
    func charge() {
        if state.heldBytes + session.backlog.unreadBytes + state.chargedBytes > 0 { chargeChangedMemory() }
    }

    func chargeChangedMemory() {
        let (limit, bytes) = (
            shared.oversight.clientMemory,
            session.isClosed || !state.isEvictable
                ? 0 : state.heldBytes + session.readAhead.byteCount + session.backlog.unreadBytes
        )
        guard exchange(&state.chargedBytes, with: bytes) != bytes, limit.isOn else { return }
        for client in limit.charge(session, bytes, dataBytesMax: shared.oversight.dataLimit.bytesMax) {
            // Defer the eviction, because a running command may still be using this client's input buffer.
            client.loop.eventLoop.execute { client.memory.evict() }
        }
    }

    private func evict() {
        guard !session.isClosed else { return }
        (session.backlog.unreadBytes > state.heldBytes ? shared.outputOverflows : shared.inputOverflows).add()
        shared.logger.warning(
            "client disconnected: it held the most memory when all clients exceeded maxmemory-clients",
            metadata: .keys([.client: "\(info.id)"])
        )
        session.closeNow()
    }

    /// Charges the buffered input, the queued commands and the watched keys to the listener's budget.
    ///
    /// - Returns: false if this client's share has grown and the budget is exceeded.
    @discardableResult
    func countInput() -> Bool {
        let bytes = session.reader.inputBytes + session.transaction.byteCount
        let held = bytes > Self.inputBytesCounted ? bytes : 0
        guard held != state.heldBytes else { return true }
        let growth = held - state.heldBytes
        state.heldBytes = held
        return shared.heldBytes.add(growth) || growth <= 0
    }
}
