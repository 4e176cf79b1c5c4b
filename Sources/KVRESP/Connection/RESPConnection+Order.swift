import KVBase
import KVService

// The order of a connection's commands: each sees what those before it did, and nothing of those behind it, also where all of them
// came at once. Commands on other keys may be under way together.

extension RESPConnection {
    /// When a command may run.
    enum Turn {
        case now
        /// Once those before it are answered: the service does not order reads and writes that are under way together.
        case later
        /// Now, as a request of the log, where it stands behind the write that it follows.
        case behindWrite
    }

    /// When a command may run, so that it does not overtake an earlier one.
    func turn(of index: Int, _ entry: CommandTable.Entry, _ arguments: Arguments) -> Turn {
        if entry.flags.contains(.waitsForWatch), watch.isAsking { return .later }
        // An EXEC that only reads: behind writes it is one of the log, and reads have no order among them.
        if entry.flags.isSuperset(of: [.write, .transaction]), queue?.onlyReads == true { return .now }
        if entry.flags.contains(.readOnly) || entry.flags.contains(.mayOnlyRead) {
            if submitted.writes > 0 { return .later }
            if batched.writes > 0 {
                if entry.flags.contains(.waitsForWrites) { return .later }
                if meets(writes: true, index, arguments) { return follows(index, arguments) ? .behindWrite : .later }
            }
        }
        guard entry.flags.contains(.write) else { return .now }
        return submitted.reads > 0 || (batched.reads > 0 && meets(writes: false, index, arguments)) ? .later : .now
    }

    /// Whether writes (or reads) that were gathered have a slot in common with the command's keys; true also where it has no keys or
    /// that would take long to find out.
    private func meets(writes: Bool, _ index: Int, _ arguments: Arguments) -> Bool {
        let command = shared.table.commands[index]
        guard command.firstKey > 0, batch.items.count <= Self.lookedAtMax, arguments.count <= 64 else { return true }
        let last = command.lastKey < 0 ? arguments.count + command.lastKey : min(command.lastKey, arguments.count - 1)
        for place in stride(from: command.firstKey, through: last, by: max(1, command.keyStep)) {
            let slot = Slot(key: arguments[place])
            if batch.items.contains(where: { $0.isWrite == writes && $0.slot == slot }) { return true }
        }
        return false
    }

    /// Whether a command reads one key, which a gathered write has just written: then it costs no replica a look at the disk.
    private func follows(_ index: Int, _ arguments: Arguments) -> Bool {
        let command = shared.table.commands[index]
        guard command.flags.contains(.readOnly), !command.flags.contains(.alone), command.firstKey == 1,
            command.lastKey == 1 || arguments.count == 2, command.accepts(argumentCount: arguments.count),
            batch.items.count <= Self.lookedAtMax,
            // The greatest value must fit a transaction's reply, with what stands around it.
            shared.limits.valueBytesMax <= SessionLimits.transactionReplyBytesMax / 2
        else { return false }
        let key = arguments[1]
        let slot = Slot(key: key)
        return batch.bytes.withUnsafeBytes { bytes in
            batch.items.contains { item in
                guard item.isWrite, item.slot == slot else { return false }
                let start = Int(item.offset)
                let request = UnsafeRawBufferPointer(rebasing: bytes[start..<(start + Int(item.length))])
                // What this connection gathered can be decoded.
                guard let written = (try? Request(request))?.key else { return false }
                return written.elementsEqual(key)
            }
        }
    }

    /// How many gathered requests a command is held against at most.
    private static let lookedAtMax = 512
}
