import NIOCore

/// Push messages, encoded once for both RESP2 and RESP3.
struct Pushes {
    private var bytes = ByteBuffer()
    /// The start offset of each array.
    ///
    /// For RESP3 clients, the `*` at each offset is replaced with `>`.
    private var starts: [Int] = []

    init() {}

    init(_ writeArray: (inout ByteBuffer) -> Void) { append(writeArray) }

    var count: Int { starts.count }
    var byteCount: Int { bytes.readableBytes }

    mutating func append(_ writeArray: (inout ByteBuffer) -> Void) {
        starts.append(bytes.writerIndex)
        writeArray(&bytes)
    }

    fileprivate func write(to output: inout ByteBuffer, isRESP3: Bool) {
        let offset = output.writerIndex
        output.writeImmutableBuffer(bytes)
        if isRESP3 { for start in starts { output.setInteger(UInt8(ascii: ">"), at: offset + start) } }
    }
}

/// Interleaves pub/sub messages and invalidations with a client's replies.
///
/// A push is sent after the replies that were pending when it arrived. It therefore never lands inside a reply, and an
/// invalidation never arrives before the value that it invalidates. Pushes do not wait for a blocked command, which may
/// never finish.
struct PushQueue: SessionPart {
    struct State {
        /// Buffered push messages that are waiting for earlier replies.
        ///
        /// If a command is blocked, they wait only for the commands that precede it.
        fileprivate var heldPushes = ByteBuffer()
        /// An upper bound on the bytes of unread pushes; a long reply must not count toward their limit.
        fileprivate var unreadBytes = 0
    }

    let session: RedisSession
    private var state: State {
        get { session.pushesState }
        nonmutating _modify { yield &session.pushesState }
    }

    /// If at least this many bytes of output are pending, they are sent without waiting for the end of the event loop's
    /// turn.
    private static let earlyWriteBytes = 64 << 10

    func push(_ pushes: Pushes) {
        guard !session.isClosing, !session.hasOverflowed, hasRoomForPush else { return }
        // Pushes cannot wait, and each subscriber gets its own copy, so check the limit for all clients first.
        state.unreadBytes += pushes.byteCount
        let addedBytes = session.backlog.isWritable ? pushes.byteCount : session.pushesState.unreadBytes
        if addedBytes >= Self.earlyWriteBytes, shared.unreadBytes.isExceeded {
            shared.outputOverflows.add()
            session.abandon()
            return
        }
        if session.replies.isEmpty, state.heldPushes.readableBytes == 0 {
            session.replies.writeAhead { pushes.write(to: &$0, isRESP3: isRESP3) }
            if session.replies.outputBytes >= Self.earlyWriteBytes { session.replies.writeOutputEarly() }
        } else {
            session.subscriber.expectPushes()
            pushes.write(to: &state.heldPushes, isRESP3: isRESP3)
            releasePushes()
        }
        if session.replies.isEmpty { session.markDirtyForPushes() } else { session.markDirty() }
    }

    /// Writes a push before all pending replies.
    ///
    /// - Precondition: the output does not end inside a reply.
    func pushAhead(_ pushes: Pushes) {
        state.unreadBytes += pushes.byteCount
        session.replies.writeAhead { pushes.write(to: &$0, isRESP3: isRESP3) }
    }

    /// Moves the held pushes to the output or the reply queue, unless they still have to wait.
    func releasePushes() {
        guard state.heldPushes.readableBytes > 0 else { return }
        if !hasRepliesDue(before: session.replies.tail) {
            session.replies.writeAhead { $0.writeImmutableBuffer(state.heldPushes) }
        } else if session.blocking.blockedSequence == nil {
            session.replies.stash(pushes: state.heldPushes)
        } else {
            return
        }
        state.heldPushes = ByteBuffer()
    }

    /// Whether a command before `sequence` is unanswered; a blocked command does not count.
    func hasRepliesDue(before sequence: UInt64) -> Bool {
        session.replies.head < min(sequence, session.blocking.blockedSequence ?? .max)
    }

    private func countUnreadPushes() -> Int {
        let buffered = session.replies.outputBytes + state.heldPushes.readableBytes + session.replies.stashedBytes
        let bytes = min(session.pushesState.unreadBytes, session.backlog.unreadBytes + buffered)
        state.unreadBytes = bytes
        return bytes
    }

    /// Whether the client has few enough unread bytes to receive another push.
    ///
    /// If it has too many, reading this property disconnects it.
    private var hasRoomForPush: Bool {
        let limit = shared.settings.pushBytesMax
        guard countUnreadPushes() > limit else { return true }
        // Recount the unread bytes. The cached count can be too high, because it is reset only when the transport
        // becomes writable again.
        session.transport?.recountUnread()
        guard countUnreadPushes() > limit else { return true }
        shared.messages.slowSubscribers.add()
        shared.logger.warning(
            "client disconnected: it left more than \(limit) bytes of messages unread",
            metadata: .keys([.client: "\(info.id)", .address: info.remoteAddress])
        )
        session.abandon()
        return false
    }
}

extension ByteBuffer {
    /// Writes the header of a push message in RESP3, or of a plain array in RESP2.
    mutating func writePushHead(_ count: Int, isRESP3: Bool) {
        let start = writerIndex
        writeArrayHead(count)
        if isRESP3 { setInteger(UInt8(ascii: ">"), at: start) }
    }
}
