import KVBase
import KVRequests

// Each command sees the effects of the connection's earlier commands and of no later one, even within a pipeline.
// Commands on different keys may be in flight together.

extension RESPConnection {
    /// When a command may run.
    enum Turn {
        case now
        /// After earlier commands are answered, because the service does not order concurrent reads and writes.
        case later
        /// Now, but through the log, which orders it after the earlier write.
        case behindWrite
    }

    /// When a command may run, so that it does not overtake an earlier one.
    func turn(of entry: CommandTable.Entry, _ arguments: Arguments) -> Turn {
        if entry.flags.contains(.waitsForWatch), watch.isAsking { return .later }
        if entry.flags.contains(.mayBeLong), longReplies.commandCount >= LongReplies.commandsMax { return .later }
        // A read-only EXEC goes through the log if writes precede it, and reads need no order among themselves.
        if entry.flags.isSuperset(of: [.write, .transaction]), queue?.onlyReads == true { return .now }
        if entry.flags.contains(.readOnly) || entry.flags.contains(.mayOnlyRead) {
            if submitted.writes > 0 { return .later }
            if batched.writes > 0 {
                if entry.flags.contains(.waitsForWrites) { return .later }
                if meets(writes: true, entry, arguments) { return follows(entry, arguments) ? .behindWrite : .later }
            }
        }
        guard entry.flags.contains(.write) else { return .now }
        // FLUSHALL, its kind and KV.SESSION CLOSE bypass the batch, and would overtake a write that waits for memory.
        let bypasses =
            entry.flags.contains(.alone)
            || (entry.flags.contains(.transaction) && arguments.count == 3 && arguments.matches(1, "CLOSE"))
        if bypasses, charges != nil, submitted.writes + batched.writes > 0 { return .later }
        return submitted.reads > 0 || (batched.reads > 0 && meets(writes: false, entry, arguments)) ? .later : .now
    }

    /// Whether the batched writes (or reads) share a slot with the command's keys.
    ///
    /// Also true if the command has no keys, or if the check would take too long.
    private func meets(writes: Bool, _ entry: CommandTable.Entry, _ arguments: Arguments) -> Bool {
        guard entry.firstKey > 0, batch.items.count <= Self.lookedAtMax, arguments.count <= 64 else { return true }
        let last =
            entry.lastKey < 0 ? arguments.count + Int(entry.lastKey) : min(Int(entry.lastKey), arguments.count - 1)
        for index in stride(from: Int(entry.firstKey), through: last, by: max(1, Int(entry.keyStep))) {
            let slot = Slot(key: arguments[index])
            if batch.items.contains(where: { $0.isWrite == writes && $0.slot == slot }) { return true }
        }
        return false
    }

    /// Whether the command reads one key that a batched write sets, so that no replica has to read the disk.
    private func follows(_ entry: CommandTable.Entry, _ arguments: Arguments) -> Bool {
        guard entry.flags.contains(.readOnly), entry.flags.isDisjoint(with: [.alone, .mayBeLong]), entry.firstKey == 1,
            entry.lastKey == 1 || arguments.count == 2, entry.accepts(argumentCount: arguments.count),
            batch.items.count <= Self.lookedAtMax,
            // The largest value must fit a transaction's reply, including the framing.
            shared.limits.valueBytesMax <= SessionLimits.transactionReplyBytesMax / 2
        else { return false }
        let key = arguments[1]
        let slot = Slot(key: key)
        return batch.bytes.withUnsafeBytes { bytes in
            batch.items.contains { item in
                guard item.isWrite, item.slot == slot else { return false }
                let start = Int(item.offset)
                let request = UnsafeRawBufferPointer(rebasing: bytes[start..<(start + Int(item.length))])
                // This connection encoded the request, so decoding succeeds.
                guard let written = (try? Request(request))?.key else { return false }
                return written.dropFirst(database == .first ? 0 : Database.prefixCount).elementsEqual(key)
            }
        }
    }

    /// The most batched requests that a command is compared with.
    private static let lookedAtMax = 512
}
