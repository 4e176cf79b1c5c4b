package import KVBase
package import KVRequests
package import KVStorage

// The steps of moving a shard between groups. Each order has an epoch, and affects only a tablet that has not reached
// this step. Late or duplicate orders therefore change nothing.
//
//     serving e ── freeze f > e ──▶ frozen f ── release f ──▶ released f (an empty tablet that remembers the epoch)
//         ▲                            │                          │
//         └──────── resume g > f ──────┘                          │
//         └──────── adopt g > f, by another tablet in its place ──┘
//
// A split under f > e turns `serving e` into two shards that are `serving f`.
//
// An order never shares its entry with client commands.

extension ShardStateMachine {
    /// Whether the shard has moved away and its data was dropped.
    package var isReleased: Bool { mark.flags.contains(.released) }

    /// Stages a shard order: updates the mark and, for a release, deletes the rows.
    func obey(_ order: ShardOrder, _ command: EntryCommand, wantsReply: Bool) throws(ApplyError) {
        let isFrozen = mark.flags.contains(.frozen)
        switch order {
        case .freeze where isLocked && !plantedBugs.contains(.freezesLockedShard): break
        case .freeze where !isFrozen && command.epoch > mark.epoch:
            entry.mark.epoch = command.epoch
            entry.mark.flags.insert(.frozen)
        case .resume(let since) where command.epoch > mark.epoch && mark.epoch >= since && !isReleased:
            entry.mark.epoch = command.epoch
            entry.mark.flags.remove(.frozen)
        case .release where isFrozen && !isReleased && command.epoch == mark.epoch:
            entry.release(from: mark)
        case .adopt(let source, _, _) where command.epoch > mark.epoch:
            // Only offline tools get here. A running node installs the adopted tablet first, so its epoch is already
            // current.
            throw .arrival(shard, from: source)
        case .split(let split, let isRepeat) where mark.admitsSplit(under: command.epoch, isRepeat: isRepeat):
            // The caller has already created the tablet of the upper half; see `ShardOrderEntry.upperHalf`.
            entry.mark.narrow(to: split.lowerSlots, from: split.slots, under: command.epoch)
            cachedLock = nil
        case .continueRevisions(let moment) where serves(command.epoch) && mark.revision < moment:
            // Work on copies, because `stageJump` also accesses `entry`.
            var (next, rows) = (entry.mark, entry.batch)
            do { try stageJump(from: moment, &next, &rows) } catch { throw ApplyError(error, in: shard) }
            (entry.mark, entry.batch) = (next, rows)
            entry.removals.append(Removal(of: .all, version: next.revision))
        default: break
        }
        guard wantsReply else { return }
        var answer = StagedReply(outcome: .done)
        answer.ordinal = command.ordinal
        entry.replies.append(answer)
    }
}

/// A log entry that consists of one `ShardOrder`.
package struct ShardOrderEntry: Sendable, Equatable {
    package let shard: ShardID
    /// The epoch that was logged with the `ShardOrder`.
    package let epoch: Epoch
    package let order: ShardOrder

    /// Decodes a `ShardOrder` from an entry's payload in constant time; returns nil if the payload holds other
    /// requests.
    package init?(_ payload: [UInt8]) {
        let found = payload.withUnsafeBytes { payload -> (EntryCommand, ShardOrder)? in
            var reader = EntryReader(payload)
            // Ignore decoding errors here; a malformed entry is reported when it is applied.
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

    /// The shard that this order splits off, and its first mark; nil if the order splits nothing.
    ///
    /// `mark` is the original shard's mark before `entry` is applied. The caller must make a checkpoint of the shard's
    /// tablet with the new mark, and only then apply the entry.
    package func upperHalf(of mark: TabletMark, at entry: Entry) -> (shard: ShardID, mark: TabletMark)? {
        guard case .split(let split, let isRepeat) = order, entry.index > mark.appliedIndex,
            mark.admitsSplit(under: epoch, isRepeat: isRepeat)
        else { return nil }
        var upper = mark
        (upper.appliedIndex, upper.appliedTerm) = (entry.index, entry.term)
        upper.loggedTime = max(mark.loggedTime, entry.time)
        upper.narrow(to: split.upperSlots, from: split.slots, under: epoch)
        return (split.upper, upper)
    }
}

extension TabletMark {
    fileprivate func admitsSplit(under next: Epoch, isRepeat: Bool) -> Bool {
        next > epoch && flags.isDisjoint(with: isRepeat ? .released : [.frozen, .locked])
    }

    /// Gives up the slots outside `part`; `whole` are the present slots.
    package mutating func narrow(to part: Range<Int>, from whole: Range<Int>, under next: Epoch) {
        if slots == nil { initialSlotCount = UInt16(whole.count) }
        if flags.contains(.keepsHistory), history.countedSlots == 0 { history.countedSlots = UInt16(whole.count) }
        // An etcd keyspace is stored under its shard's first slot.
        if part.lowerBound != whole.lowerBound { flags.remove(.holdsEtcd) }
        (slots, epoch) = (part, next)
        flags.subtract([.frozen, .locked])
    }
}
