import KVAccess
import KVRequests
import NIOCore

/// Keeps the input of a paused client whose socket is full.
///
/// Many clients send a whole pipeline before they read. If the node stopped reading from such a client, each side would
/// wait for the other.
struct ReadAhead: SessionPart {
    struct State {
        /// Nil while nothing is kept, so that other clients allocate nothing.
        fileprivate var chunks: CircularBuffer<ByteBuffer>?
        fileprivate var byteCount = 0
    }

    let session: RedisSession
    private var state: State {
        get { session.readAheadState }
        nonmutating _modify { yield &session.readAheadState }
    }

    private static let chunkBytes = 64 << 10

    private var budget: ByteBudget { shared.settings.buffers ?? shared.heldBytes }

    var byteCount: Int { session.readAheadState.byteCount }
    var isEmpty: Bool { byteCount == 0 }
    var chunks: CircularBuffer<ByteBuffer> { state.chunks ?? CircularBuffer() }

    /// Whether memory allows more input.
    ///
    /// Half of each shared limit stays free, because a client that exceeds such a limit is disconnected.
    var hasRoom: Bool {
        Limit.readAheadBytes.hasRoom(at: byteCount, under: shared.settings.readAheadBytesMax) && !budget.isHalfUsed
            && !service.isLocked
            && !shared.oversight.clientMemory.isHalfUsed(dataBytesMax: shared.oversight.dataLimit.bytesMax)
    }

    /// Whether the transport should read although the client is paused.
    var wantsInput: Bool { session.backlog.isSocketFull && hasRoom }

    func append(_ bytes: UnsafeRawBufferPointer) {
        var (chunks, rest) = (state.chunks.take() ?? CircularBuffer(), bytes[...])
        while !rest.isEmpty {
            if chunks.last?.writerIndex ?? Self.chunkBytes == Self.chunkBytes { chunks.append(ByteBuffer()) }
            let count = chunks.modify(chunks.index(before: chunks.endIndex)) {
                $0.writeBytes(UnsafeRawBufferPointer(rebasing: rest.prefix(Self.chunkBytes - $0.writerIndex)))
            }
            rest = rest.dropFirst(count)
        }
        state.chunks = chunks
        count(bytes.count)
        session.reportBacklog()
        session.memory.chargeChangedMemory()
        // An upload that has waited for earlier replies must begin now.
        if !hasRoom { session.markDirty() }
    }

    func takeFirst() -> ByteBuffer? {
        guard let chunk = state.chunks?.popFirst() else { return nil }
        count(-chunk.readableBytes)
        return chunk
    }

    func discard() { if !isEmpty { count(-byteCount) } }

    private func count(_ growth: Int) {
        _ = budget.add(growth)
        state.byteCount += growth
        if isEmpty { state.chunks = nil }
    }
}
