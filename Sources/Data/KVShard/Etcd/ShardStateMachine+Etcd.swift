import KVBase
package import KVEtcd
package import KVStorage

/// The state of a shard's etcd keyspace, which the shard's state machine creates on first use.
///
/// SENDABLE: confined like its state machine.
package final class ShardEtcd: @unchecked Sendable {
    /// The keyspace's state as of the last applied entry; nil until an entry changes it.
    package fileprivate(set) var state: EtcdState?
    /// The applied lease changes that the node has not collected yet; nil if no lease timers are running.
    package var leaseChanges: [LeaseChange]?
}

extension ShardStateMachine {
    package func etcdPart() -> ShardEtcd {
        let part = etcd ?? ShardEtcd()
        etcd = part
        return part
    }

    /// Publishes the effects of an entry that has been written; returns whether there were any.
    func commitEtcd() -> Bool {
        guard let news = entry.etcdNews.take() else { return false }
        let part = etcdPart()
        part.state = news.state
        part.leaseChanges?.append(contentsOf: news.leases)
        return true
    }

    /// Stages a command; returns nil if the entry must be prepared again.
    @inline(never)
    func performEtcd(_ bytes: UnsafeRawBufferPointer, in slot: Slot) throws(ApplyError) -> StagedReply? {
        guard entry.missing.isEmpty else { return nil }
        let command: EtcdCommand
        do { command = try EtcdCommand(decoding: bytes) } catch {
            throw .unreadableEntry(
                index: entry.mark.appliedIndex,
                .invalid(offset: 0, what: "an etcd command: \(error)")
            )
        }
        return try unlessInterrupted {
            let homeBytesMax = isOnWorker ? nil : CollectionStage.homeWorkBytesMax(entry.commands.count)
            let writer =
                try entry.etcdWriter
                ?? EtcdWriter(StoredEtcdRows(reader, homeBytesMax: homeBytesMax), slot: slot, plantedBugs: plantedBugs)
            entry.etcdWriter = writer
            guard !writer.isFull else { return entry.failedAsFull() }
            var answer = StagedReply(outcome: .done)
            answer.value = entry.intoArena(try writer.apply(command).encoded())
            return answer
        }
    }

    /// Stages the keyspace's state after a recovery has made its revision jump.
    ///
    /// Replacing the `ShardEtcd` restarts the lease timers. That is necessary because the recovery may have lost
    /// acknowledged renewals.
    func stageEtcdJump(to state: EtcdState) {
        etcd = ShardEtcd()
        (entry.etcdWriter, entry.etcdNews) = (nil, EtcdNews(state: state, leases: []))
    }
}

extension StagedEntry {
    @inline(never)
    mutating func writeEtcdRows() {
        guard let writer = etcdWriter.take(), let (isCleared, writes, news) = writer.finish() else { return }
        if isCleared { mark.dropEtcdRows(in: &batch) }
        for row in writes {
            if let value = row.value { batch.put(row.key, value) } else { batch.delete(row.key) }
            hashLastRow(keyCount: row.key.count, valueCount: row.value?.count ?? 0)
        }
        if let deletion = writer.deletion {
            batch.reserveCapacity(bytes: batch.bytes.count + deletion.rowBytes)
            batch.deleteRange(deletion.liveRows.start, deletion.liveRows.end)
            deletion.forEachRow { key, value in
                if let value { batch.put(key, value) } else { batch.delete(key) }
                hashLastRow(keyCount: key.count, valueCount: value?.count ?? 0)
            }
        }
        mark.flags.insert(.holdsEtcd)
        etcdNews = news
    }
}

extension ShardReader {
    /// Converts a time in microseconds since 1970 to an etcd revision, which counts units of 10 µs since 2026.
    ///
    /// This keeps revisions short, because clients written in Lua preserve only 14 digits.
    private static func etcdRevision(atMicroseconds moment: UInt64) -> UInt64 {
        let start: UInt64 = 1_767_225_600_000_000
        return min((max(moment, start) - start) / 10, 1 << 56)
    }

    /// The revision of a keyspace that has no rows.
    ///
    /// After a restore or recovery, the keyspace may have lost all its rows. The shard's own revision is then the
    /// timestamp of that event, so the result is derived from it. The timestamp is rounded down to about a second, so
    /// that other writes to the shard seldom change the result.
    var firstEtcdRevision: Int64 { max(1, Int64(Self.etcdRevision(atMicroseconds: revision & ~0xf_ffff))) }

    /// Adds a jump of the keyspace's revision to `batch`, after a restore or recovery; see `Revisions.next`.
    ///
    /// This may read the disk.
    @discardableResult
    package func continueEtcdRevisions(from moment: UInt64, in batch: inout WriteBatch) throws -> EtcdState? {
        guard let slot = try etcdSlot(), !plantedBugs.contains(.recoveryKeepsRevision) else { return nil }
        var state = try etcdView(in: slot).state
        guard !state.isImporting else { return nil }
        let time = Self.etcdRevision(atMicroseconds: moment)
        state.jump(to: Int64(Revisions.next(after: UInt64(state.revision), from: time)))
        batch.put(EtcdRowFormat(slot).state, state.encoded)
        return state
    }
}

extension TabletMark {
    mutating func dropEtcdRows(in batch: inout WriteBatch) {
        if flags.remove(.holdsEtcd) != nil { batch.deleteRange([EtcdRowFormat.prefix], [EtcdRowFormat.end]) }
    }
}

extension TabletMark.Flags {
    /// Set while the shard has the rows of an etcd keyspace.
    package static var holdsEtcd: TabletMark.Flags { TabletMark.Flags(rawValue: 128) }
}
