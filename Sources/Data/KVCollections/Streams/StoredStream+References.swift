import KVBase
import KVRequests

// Removes entries according to a `ReferencePolicy`.

extension StoredStream {
    /// How many entries trimming examines together.
    private static let batchCountMax = 1_024

    /// Applies a policy to the consumer groups' references to an entry, and returns whether the entry may be removed.
    func release(_ id: StreamID, from groups: [ConsumerGroup], _ policy: ReferencePolicy) throws -> Bool {
        switch policy {
        case .keepReferences: return true
        case .onlyAcknowledged: return try groups.allSatisfy { try $0.lastID >= id && pending(id, in: $0) == nil }
        case .deleteReferences:
            for group in groups { try pending(id, in: group).map(acknowledge) }
            return true
        }
    }

    /// Removes an entry and records its id as deleted; returns false if the entry is absent.
    func delete(_ id: StreamID) throws -> Bool {
        guard let entry = try entry(id) else { return false }
        try remove(entry)
        try changeState { $0.lastDeletedID = max($0.lastDeletedID, id) }
        return true
    }

    /// Removes the oldest entries that the policy allows, and returns their number.
    ///
    /// Entries and pending entries are read in batches, because a lookup for each entry and group would make every
    /// XADD slow once many old entries are pending.
    func removeEntries(upTo countMax: Int, amongOldest candidates: Int, _ policy: ReferencePolicy) throws -> Int {
        let groups = try groups()
        guard let delivered = groups.map(\.lastID).min() else {
            try records.remove(entries().prefix(countMax))
            return countMax
        }
        let end =
            policy == .onlyAcknowledged
            ? min(candidates, try ranks(StreamEntry.prefix, from: .zero, through: delivered).count) : candidates
        var (kept, removed) = (0, 0)
        while kept + removed < end, removed < countMax {
            let size = min(end - kept - removed, max(countMax - removed, kept), Self.batchCountMax)
            let ids = try entryIDs(entries().dropFirst(kept).prefix(size))
            let references = try pendingEntries(among: ids, in: groups)
            if policy == .deleteReferences { try references.forEach(acknowledge) }
            let needed = Set(policy == .onlyAcknowledged ? references.map(\.id) : [])
            let free = ids.indices.filter { !needed.contains(ids[$0]) }.prefix(countMax - removed)
            // Recompute the start. Pending-entry records sort before all stream entries, so removing them by
            // acknowledgement has shifted the ranks.
            let start = try entries().lowerBound + kept
            var runs: [Range<Int>] = []
            for index in free { runs.append(rank: start + index) }
            for run in runs.reversed() { try records.remove(run) }
            (kept, removed) = (kept + size - free.count, removed + free.count)
        }
        return removed
    }

    private func entryIDs(_ ranks: Range<Int>) throws -> [StreamID] {
        var ids: [StreamID] = []
        try forEach(ranks) { (entry: StreamEntry) in ids.append(entry.id) }
        return ids
    }

    /// The groups' pending entries for some ids, which must be in ascending order.
    private func pendingEntries(among ids: [StreamID], in groups: [ConsumerGroup]) throws -> [PendingEntry] {
        let wanted = Set(ids)
        var found: [PendingEntry] = []
        for group in groups {
            try forEach(ranks(group.pendingPrefix, from: ids.first, through: ids.last ?? .zero)) {
                (pending: PendingEntry) in
                if wanted.contains(pending.id) { found.append(pending) }
            }
        }
        return found
    }
}
