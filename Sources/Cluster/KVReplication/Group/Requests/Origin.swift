package import KVBase
package import KVRequests

/// The destination and deadline of one request's reply.
package struct Origin: Sendable {
    package let sink: any ReplySink
    /// The caller's number for the request.
    package let tag: UInt64
    /// When the request times out, in monotonic nanoseconds.
    package let deadline: UInt64
    /// A sequence number assigned on arrival at this node, so that retries keep their order; 0 if unassigned.
    package let arrival: UInt64

    package init(sink: any ReplySink, tag: UInt64, deadline: UInt64, arrival: UInt64 = 0) {
        self.sink = sink
        self.tag = tag
        self.deadline = deadline
        self.arrival = arrival
    }

    /// The connection whose earlier writes this write must not overtake.
    package var connection: UInt32? { sink.connection(of: tag) }

    /// The tracking clients behind this write.
    package var writers: Writers? { sink.writers(of: tag) }

    /// The pipeline whose earlier reads this read should not overtake.
    package var pipeline: UInt32? { sink.pipelineNumber(of: tag) }

    package func complete(_ reply: borrowing Reply) {
        sink.complete(tag, reply)
    }

    package func complete(_ reply: borrowing Reply, readAt position: ReadPosition?) {
        sink.complete(tag, reply, readAt: position)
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
    /// The shard that owns the request's slot.
    package let shard: ShardID
    /// The shard's epoch at the time of routing.
    package let epoch: Epoch

    package init(bytes: UnsafeRawBufferPointer, item: RequestBatch.Item, shard: ShardID, epoch: Epoch) {
        self.bytes = bytes
        self.item = item
        self.shard = shard
        self.epoch = epoch
    }
}
