/// A borrowed reply to one request.
///
/// `value` is valid only during the call that delivers the reply. A read therefore copies its bytes only once, into the
/// protocol server's buffer.
package struct Reply {
    package enum Outcome: UInt8, Sendable {
        /// A write took effect, and `version` is the version that it produced.
        ///
        /// `value` is the previous value, if the request asked for it and the key existed.
        case done = 0
        /// A `get` or `head` request found the key.
        ///
        /// The reply sets `version` and `expiresAt`, and stores the value's length in `integer`. The reply to a `get`
        /// also sets `value`.
        case found = 1
        /// A `get`, `head`, `expire` or `delete` request did not find the key.
        case absent = 2
        /// The result is a number, stored in `integer`.
        ///
        /// It is the new value for `increment`, the new length for `append`, and 1 or 0 for `expire`. If the key
        /// changed, `version` is set too.
        case number = 3
        /// The condition failed and nothing changed.
        ///
        /// `version` is the current version, or 0 if the key is absent. `value` is the current value if the request has
        /// `returnPrevious`.
        case conditionFailed = 4
        /// The request failed; only `error` is meaningful.
        case failed = 5
        /// A collection command ran, and `value` holds its result as a sequence of `ResultToken`s.
        ///
        /// If `integer` is not 0, the result is incomplete; fetch the rest with `readOn`.
        case result = 6
        /// A read has selected many bytes of a string, and `value` is an `OpenedString`.
        ///
        /// `integer` is the cursor of the first part. Only a `get` with `inParts` and the command `getRange` can get
        /// this outcome, and only outside a transaction.
        case opened = 7
    }

    package var outcome: Outcome
    /// The key's version after the request; 0 if the key is absent, unless the request `watches` it.
    package var version: UInt64
    /// When the key expires, in milliseconds since 1970; 0 for never.
    package var expiresAt: UInt64
    /// A numeric result, whose meaning depends on `outcome`.
    package var integer: Int64
    /// The returned value, or nil if the outcome carries none.
    ///
    /// An empty value is distinct from nil.
    ///
    /// SAFETY: the buffer is valid only during the call that delivers the reply.
    package var value: UnsafeRawBufferPointer?
    /// The type of the key's value, which is meaningful only if the outcome is `.found` or `.result`.
    package var type: ValueType
    /// Set if the outcome is `failed`.
    package var error: ServiceError?
    /// Not retained, so that ordinary replies count no reference.
    ///
    /// SAFETY: like `value`, this is valid only during the call that delivers the reply.
    private var lentHandle: Unmanaged<AnswerHandle>?

    /// Set if `integer` is the cursor of a further part; keep it until the `readOn` for that part is answered.
    package var handle: AnswerHandle? { lentHandle?.takeUnretainedValue() }

    package init(
        _ outcome: Outcome,
        version: UInt64 = 0,
        expiresAt: UInt64 = 0,
        integer: Int64 = 0,
        value: UnsafeRawBufferPointer? = nil,
        type: ValueType = .string,
        error: ServiceError? = nil
    ) {
        self.outcome = outcome
        self.version = version
        self.expiresAt = expiresAt
        self.integer = integer
        self.value = value
        self.type = type
        self.error = error
    }

    /// Calls `body` with a copy of this reply that carries `handle`.
    package func lend(with handle: AnswerHandle?, _ body: (borrowing Reply) -> Void) {
        var reply = self
        reply.lentHandle = handle.map(Unmanaged.passUnretained)
        withExtendedLifetime(handle) { body(reply) }
    }

    package static func failed(_ error: ServiceError) -> Reply { Reply(.failed, error: error) }
}

/// A receiver of replies: a client connection, a proxying peer or an `async` caller.
package protocol ReplySink: AnyObject, Sendable {
    /// Delivers the reply to the request that was submitted with `tag`.
    ///
    /// Called exactly once per request, in any order, on the node's home scheduler, on the loop of a `TurnBatch`, or
    /// inside `submit`. The sink must copy `reply.value` to use it later.
    func complete(_ tag: UInt64, _ reply: borrowing Reply)

    /// Like `complete`, for a read whose position may be known.
    func complete(_ tag: UInt64, _ reply: borrowing Reply, readAt position: ReadPosition?)

    /// Whether the reads of one batch must see their group's states in the order of their tags.
    ///
    /// Such a sink never mixes reads and writes in a batch.
    var keepsReadsInOrder: Bool { get }

    /// A number for the connection that sent a write; nil if the write may overtake those to other slots.
    ///
    /// If two connections get the same number, one may wait for the other needlessly.
    func connection(of tag: UInt64) -> UInt32?

    /// Whether `stop(write:)` can return an error; this is cheap, and usually false.
    var mayStopWrites: Bool { get }

    /// Returns the error for a write that an earlier failure has stopped; nil if the write may run.
    ///
    /// The home scheduler asks before it proposes or forwards a write. Of joined writes, it asks only about the first.
    func stop(write tag: UInt64) -> ServiceError?

    /// The tracking clients behind a write; nil if there are none.
    func writers(of tag: UInt64) -> Writers?

    /// A number, not 0, for the pipeline of a read; nil if the read may overtake those that wait for a lock.
    ///
    /// It only saves repeated reads. If two pipelines get the same number, one may wait for the other needlessly.
    func pipelineNumber(of tag: UInt64) -> UInt32?

    /// The client behind a read; nil if the sink stands for a client of its own, which never leaves.
    func interest(in tag: UInt64) -> ReadInterest?
    /// Whether the sink can accept a reply of this size now.
    ///
    /// The home scheduler polls this until the sink is ready.
    func demand(for tag: UInt64, bytes: Int) -> ReplyDemand

    /// Keeps the memory reservation `charge` until the reply for `tag` has been sent.
    ///
    /// Called before the reply is delivered, on the same thread.
    func keep(_ charge: ReplyCharge, for tag: UInt64)
}

extension ReplySink {
    package func complete(_ tag: UInt64, _ reply: borrowing Reply, readAt position: ReadPosition?) {
        complete(tag, reply)
    }
    package var keepsReadsInOrder: Bool { false }
    package func connection(of tag: UInt64) -> UInt32? { nil }
    package var mayStopWrites: Bool { false }
    package func stop(write tag: UInt64) -> ServiceError? { nil }
    package func writers(of tag: UInt64) -> Writers? { nil }
    package func pipelineNumber(of tag: UInt64) -> UInt32? { nil }
    package func interest(in tag: UInt64) -> ReadInterest? { nil }
    package func demand(for tag: UInt64, bytes: Int) -> ReplyDemand { .ready }
    package func keep(_ charge: ReplyCharge, for tag: UInt64) {}
}
