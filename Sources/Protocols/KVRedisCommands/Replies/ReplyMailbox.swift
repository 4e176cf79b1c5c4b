import KVRequests
import Synchronization

/// Holds copies of replies from other threads, until one task on the event loop takes them all.
struct ReplyMailbox: ~Copyable {
    fileprivate struct Letter {
        /// The recipient's index in `Letters.sessions`.
        var session: Int
        var tag: UInt64
        var outcome: Reply.Outcome
        var version: UInt64
        var expiresAt: UInt64
        var integer: Int64
        /// The value's position in `Letters.bytes`; the count is negative if the reply has no value.
        var value: ArgumentRange
        var type: ValueType
        /// The error's index in `Letters.errors`, if there is one.
        var error: Int?
        var hasHandle = false
    }

    struct Letters {
        fileprivate var letters: [Letter] = []
        fileprivate var bytes: [UInt8] = []
        fileprivate var sessions: [RedisSession] = []
        fileprivate var errors: [ServiceError] = []
        /// The handles of open answers, by cursor.
        fileprivate var handles: [Int64: AnswerHandle] = [:]

        /// Passes each reply to `body`, and removes them all.
        mutating func deliver(_ body: (RedisSession, _ tag: UInt64, borrowing Reply) -> Void) {
            bytes.withUnsafeBytes { [letters, sessions, errors, handles] bytes in
                for letter in letters {
                    let (start, count) = (letter.value.offset, letter.value.count)
                    let reply = Reply(
                        letter.outcome,
                        version: letter.version,
                        expiresAt: letter.expiresAt,
                        integer: letter.integer,
                        value: count < 0 ? nil : UnsafeRawBufferPointer(rebasing: bytes[start..<start + count]),
                        type: letter.type,
                        error: letter.error.map { errors[$0] }
                    )
                    if letter.hasHandle {
                        reply.lend(with: handles[letter.integer]) { body(sessions[letter.session], letter.tag, $0) }
                    } else {
                        body(sessions[letter.session], letter.tag, reply)
                    }
                }
            }
            // Free large buffers, because no budget counts them.
            letters.removeAll(keepingCapacity: letters.capacity <= 8_192)
            bytes.removeAll(keepingCapacity: bytes.capacity <= 512 << 10)
            sessions.removeAll(keepingCapacity: sessions.capacity <= 8_192)
            (errors, handles) = ([], [:])
        }
    }

    private let state = Mutex(Letters())

    /// Copies a reply, and returns whether the caller must schedule a task to take it.
    func post(_ reply: borrowing Reply, _ tag: UInt64, to session: RedisSession) -> Bool {
        let (value, error, handle) = (reply.value, reply.outcome == .failed ? reply.error : nil, reply.handle)
        var letter = Letter(
            session: 0,
            tag: tag,
            outcome: reply.outcome,
            version: reply.version,
            expiresAt: reply.expiresAt,
            integer: reply.integer,
            value: ArgumentRange(offset: 0, count: value?.count ?? -1),
            type: reply.type
        )
        return state.withLock { state in
            if state.sessions.last !== session { state.sessions.append(session) }
            (letter.session, letter.value.offset) = (state.sessions.count - 1, state.bytes.count)
            if let value { state.bytes.append(contentsOf: value) }
            if let error {
                letter.error = state.errors.count
                state.errors.append(error)
            }
            if let handle {
                letter.hasHandle = true
                state.handles[letter.integer] = handle
            }
            state.letters.append(letter)
            return state.letters.count == 1
        }
    }

    /// Swaps the replies with the empty buffers of `spare`; the next `post` must schedule a new task.
    func take(into spare: inout Letters) { state.withLock { swap(&$0, &spare) } }
}
