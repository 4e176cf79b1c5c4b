import DequeModule
import KVBase
import KVRequests

/// Looks up confirmed reads on a group's loop, and collects the replies for the home scheduler.
struct ReadLookups {
    /// Reads that were looked up.
    struct Tried {
        let batch: PendingReads.Batch
        /// The encoded replies, tagged with the position of their read.
        let replies: [UInt8]
        /// The positions of the reads that the loop could not answer, for example because they need the disk.
        let unansweredPositions: Set<Int>

        func visit(
            answered: (PendingReads.Item, borrowing Reply) -> Void,
            unanswered: (RoutedRequest, Origin) -> Void
        ) {
            replies.withUnsafeBytes { bytes in
                do throws(DecodingError) {
                    try ReplyFormat.decode(bytes) { answered(batch.items[Int($0)], $1) }
                } catch {
                    preconditionFailure("cannot decode the replies of a loop: \(error)")
                }
            }
            guard !unansweredPositions.isEmpty else { return }
            var position = 0
            batch.visit { request, origin in
                if unansweredPositions.contains(position) { unanswered(request, origin) }
                position += 1
            }
        }
    }

    private(set) var tried: [Tried] = []
    /// The reads that were not looked up, oldest first.
    private(set) var untouched: Deque<PendingReads.Batch> = []

    mutating func add(_ batch: PendingReads.Batch) { untouched.append(batch) }

    /// Answers reads from memory, until their total cost reaches `bytesMax`.
    mutating func run(in shards: ShardGroupMachine, now: UInt64, bytesMax: Int) {
        var cost = 0
        while cost < bytesMax, !untouched.isEmpty {
            var batch = untouched.removeFirst()
            let now = batch.leaderTime ?? now
            var (replies, unanswered, position) = ([UInt8](), Set<Int>(), 0)
            let rest = batch.serve(prefetchingIn: shards) { request, _ in
                let start = replies.count
                if request.item.operation != .across {
                    _ = try? shards.read(request, now: request.item.hasWaitedForTime ? nil : now) { reply in
                        if reply.error == nil { ProxyFormat.append(reply, tag: UInt64(position), to: &replies) }
                    }
                }
                if replies.count == start { unanswered.insert(position) }
                position += 1
                cost += request.item.cost(replyBytes: replies.count - start, of: bytesMax)
                return cost < bytesMax
            }
            tried.append(Tried(batch: batch, replies: replies, unansweredPositions: unanswered))
            if let rest { untouched.prepend(rest) }
        }
    }
}
