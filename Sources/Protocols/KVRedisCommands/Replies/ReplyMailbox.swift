import KVRequests
import Synchronization

/// Holds copies of replies from other threads, until one task on the session's event loop takes them all.
struct ReplyMailbox: ~Copyable {
    struct Letter {
        var tag: UInt64
        var outcome: Reply.Outcome
        var version: UInt64
        var expiresAt: UInt64
        var integer: Int64
        /// The value's position in `Letters.bytes`; the count is negative if the reply has no value.
        var value: ArgumentRange
        var type: ValueType
        var error: ServiceError?
    }

    struct Letters {
        var letters: [Letter] = []
        var bytes: [UInt8] = []
        var isHopping = false
    }

    private let state = Mutex(Letters())

    /// Copies a reply, and returns whether the caller must schedule a task to take it.
    func post(_ tag: UInt64, _ reply: borrowing Reply) -> Bool {
        let value = reply.value
        let letter = (
            outcome: reply.outcome, version: reply.version, expiresAt: reply.expiresAt, integer: reply.integer,
            type: reply.type, error: reply.error
        )
        return state.withLock { state in
            var range = ArgumentRange(offset: state.bytes.count, count: -1)
            if let value {
                range.count = value.count
                state.bytes.append(contentsOf: value)
            }
            state.letters.append(
                Letter(
                    tag: tag,
                    outcome: letter.outcome,
                    version: letter.version,
                    expiresAt: letter.expiresAt,
                    integer: letter.integer,
                    value: range,
                    type: letter.type,
                    error: letter.error
                )
            )
            defer { state.isHopping = true }
            return !state.isHopping
        }
    }

    /// Frees the memory of an empty mailbox.
    func free() { state.withLock { if !$0.isHopping { $0 = Letters() } } }

    /// Moves all replies into `spare` by swapping buffers.
    ///
    /// The next `post` must schedule a new task.
    func take(_ spare: inout Letters) {
        spare.letters.removeAll(keepingCapacity: spare.letters.capacity <= 4_096)
        spare.bytes.removeAll(keepingCapacity: spare.bytes.capacity <= 1 << 20)
        state.withLock { state in
            swap(&state.letters, &spare.letters)
            swap(&state.bytes, &spare.bytes)
            state.isHopping = false
        }
    }
}
