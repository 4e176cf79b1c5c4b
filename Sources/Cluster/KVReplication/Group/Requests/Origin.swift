package import KVBase
package import KVRequests

/// The destination and deadline of one request's reply.
package struct Origin: Sendable {
    package let sink: any ReplySink
    /// The caller's number for the request.
    package let tag: UInt64
    /// When the waiter stops waiting, in monotonic nanoseconds.
    package let deadline: UInt64
    /// Numbers the requests as they reach this node, so that retries keep that order; 0 if they are not numbered.
    package let arrival: UInt64

    package init(sink: any ReplySink, tag: UInt64, deadline: UInt64, arrival: UInt64 = 0) {
        self.sink = sink
        self.tag = tag
        self.deadline = deadline
        self.arrival = arrival
    }

    package func complete(_ reply: borrowing Reply) {
        sink.complete(tag, reply)
    }

    package func fail(_ error: ServiceError) {
        sink.complete(tag, .failed(error))
    }
}

/// A request and the shard that owns it, as the router passes them to a group.
///
/// SAFETY: `bytes` is a view that is valid during the call that passes it.
package struct RoutedRequest {
    /// The request, encoded.
    package let bytes: UnsafeRawBufferPointer
    /// The request's metadata from its batch.
    package let item: RequestBatch.Item
    /// The shard of its slot.
    package let shard: ShardID
    /// The shard's epoch at the time of routing.
    package let epoch: Epoch

    package init(bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, shard: ShardID, epoch: Epoch) {
        self.bytes = bytes
        self.item = item
        self.shard = shard
        self.epoch = epoch
    }

    /// How much a read counts against the `bytesMax` of one turn.
    ///
    /// A short reply about a collection may have taken much reading, so few such reads share one turn.
    func cost(replyBytes: Int, of bytesMax: Int) -> Int {
        item.usesCollections ? max(replyBytes, bytesMax / 256) : replyBytes
    }
}
