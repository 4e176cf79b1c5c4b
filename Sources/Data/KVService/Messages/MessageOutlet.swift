import KVBase

/// A queue of records for one destination that has subscribers, which is either a peer or an event loop of this node.
///
/// A *position* is a byte offset, counted from the first byte that was ever queued.
///
/// SENDABLE: the hub's lock guards all variables.
package final class MessageOutlet: @unchecked Sendable {
    /// A batch of whole records, together with the queue position at which the batch ends.
    package struct Batch: Sendable {
        package fileprivate(set) var bytes: [UInt8]
        package fileprivate(set) var end: UInt64
    }

    let isPeer: Bool
    /// The nodes whose keyspace events the outlet gets; other messages come from all nodes.
    let scope: MessageScope
    /// The peer's id, by which the changes of its own clients find it.
    let node: NodeID?
    /// Whether publishers and new subscribers wait for this outlet; if not, a backlog is dropped at the queue's limit.
    var isAwaited = true
    /// Notifies the outlet's owner that batches are ready to be taken.
    ///
    /// It is called without holding the lock.
    let wake: @Sendable () -> Void
    /// The number of subscribers that this outlet's destination has for each subscription.
    var interest: [Subscription: Int] = [:]
    /// The queue position at which the peer will have learned that this node has CLIENT TRACKING clients.
    ///
    /// Until then, the peer might not report changed keys. The clients' caches are therefore invalidated once the peer
    /// has handled the queue up to this position.
    var trackingKnownAt: UInt64?
    /// The last message of a client that was queued: its `MessageHub.messageCount`, and the position of its end.
    var lastMessage: (number: UInt64, end: UInt64) = (0, 0)
    /// The position after the last `restart` record.
    var restartEnd: UInt64 = 0
    private(set) var written: UInt64 = 0
    /// The position up to which all records were either handled or dropped.
    private(set) var settled: UInt64 = 0
    /// The answers to writes that wait until this peer has handled a position, in ascending order.
    private var answers: [(position: UInt64, send: @Sendable () -> Void)] = []
    private var batches: [Batch] = []
    /// Whether the owner has been woken and is still draining the queue; cleared when the owner finds the queue empty.
    private var isAwake = false

    init(isPeer: Bool, node: NodeID?, scope: MessageScope, wake: @escaping @Sendable () -> Void) {
        self.isPeer = isPeer
        self.scope = scope
        self.node = node
        self.wake = wake
    }

    var unsettledBytes: Int { Int(written - settled) }

    /// Queues a record, and returns whether the owner must be woken.
    func append(_ record: MessageRecord, batchBytes: Int) -> Bool {
        if batches.isEmpty || batches[batches.count - 1].bytes.count >= batchBytes {
            batches.append(Batch(bytes: [], end: written))
        }
        let last = batches.count - 1
        let before = batches[last].bytes.count
        record.append(to: &batches[last].bytes)
        written += UInt64(batches[last].bytes.count - before)
        batches[last].end = written
        defer { isAwake = true }
        return !isAwake
    }

    func take() -> Batch? {
        isAwake = !batches.isEmpty
        return isAwake ? batches.removeFirst() : nil
    }

    func settle(through position: UInt64) { settled = max(settled, position) }

    func hold(_ answer: @escaping @Sendable () -> Void) { answers.append((written, answer)) }

    /// Removes and returns the answers that need not wait any longer.
    func takeAnswers() -> [@Sendable () -> Void] {
        let ready = answers.prefix { $0.position <= settled }.map(\.send)
        answers.removeFirst(ready.count)
        return ready
    }

    func dropQueue() {
        batches = []
        settled = written
    }
}
