package import KVBase
package import KVRequests
import KVStorage

// What becomes of the shard itself. Each order names its epoch, and takes effect only on a tablet that is not as far: an order that comes
// late, or twice, changes nothing.
//
//     serving e ── freeze f > e ──▶ frozen f ── release f ──▶ released f (an empty tablet that remembers the epoch)
//         ▲                            │                          │
//         └──────── resume g > f ──────┘                          │
//         └──────── adopt g > f, by another tablet in its place ──┘
//
// They are entries of their own, so no command of a client stands beside one.

extension ShardStateMachine {
    /// Whether the data was let go.
    package var isReleased: Bool { mark.flags.contains(.released) }

    /// Stages what an order changes: the mark, and for a release the rows.
    func obey(_ order: ShardOrder, _ command: EntryCommand, wantsReply: Bool) throws(ApplyError) {
        let isFrozen = mark.flags.contains(.frozen)
        switch order {
        case .freeze where !isFrozen && command.epoch > mark.epoch:
            staged.epoch = command.epoch
            staged.flags.insert(.frozen)
        case .resume(let since) where command.epoch > mark.epoch && mark.epoch >= since && !isReleased:
            staged.epoch = command.epoch
            staged.flags.remove(.frozen)
        case .release where isFrozen && !isReleased && command.epoch == mark.epoch:
            staged.flags.insert(.released)
            batch.deleteRange([TabletRows.internalPrefix], [TabletRows.dataEnd(mark)])
            staged.dropHistory(in: &batch)
        case .adopt(let source, _, _) where command.epoch > mark.epoch:
            // The group's host puts another tablet in this one's place before it comes here; only a tool has none.
            throw .arrival(shard, from: source)
        default: break
        }
        guard wantsReply else { return }
        var answer = StagedReply(outcome: .done)
        answer.ordinal = command.ordinal
        replies.append(answer)
    }
}

/// An order that an entry consists of.
package struct ShardOrderEntry: Sendable, Equatable {
    /// The shard.
    package let shard: ShardID
    /// The order's epoch.
    package let epoch: Epoch
    /// What is to become of the shard.
    package let order: ShardOrder

    /// The order in an entry's payload; nil where it has requests.
    ///
    /// - Complexity: O(1).
    package init?(_ payload: [UInt8]) {
        let found = payload.withUnsafeBytes { payload -> (EntryCommand, ShardOrder)? in
            var reader = EntryReader(payload)
            // What cannot be read is found by whoever applies it.
            guard let command = try? reader.next() else { return nil }
            let request = command.request(in: payload)
            guard request.first == Operation.shardOrder.rawValue,
                let decoded = try? Request(request, from: .logged), case .shardOrder(let order) = decoded.body
            else { return nil }
            return (command, order)
        }
        guard let (command, order) = found else { return nil }
        shard = command.shard
        epoch = command.epoch
        self.order = order
    }
}
