import KVAccess
import KVRequests

/// Times a connection's commands from arrival to reply, for the node's slow log.
struct CommandTimes {
    struct Entry {
        /// The sequence number of the command's first reply slot.
        ///
        /// The command owns all slots from there up to the first slot of the next entry.
        var sequence: UInt64
        var startedAt: UInt64
        var key: KeyStart
        var command: CommandTable.Index
        var waitsOnPurpose = false
    }

    /// The maximum number of slow log entries for the same command in one report.
    ///
    /// Further calls are merged into the last entry, so that one pipeline cannot flood the slow log.
    static let alikeMax = 4

    private var entries: ContiguousArray<Entry> = []

    var isEmpty: Bool { entries.isEmpty }

    /// Starts timing a command, unless `countMax` commands are already being timed.
    ///
    /// Only commands without a reply slot can reach that limit.
    mutating func append(_ entry: Entry, countMax: Int) { if entries.count < countMax { entries.append(entry) } }

    /// Marks the most recent command as a blocking command, whose wait is intentional.
    mutating func excuseLast() { if !entries.isEmpty { entries[entries.count - 1].waitsOnPurpose = true } }

    /// Removes the commands whose reply slots are all before `head`, and returns the slow ones.
    ///
    /// If `slowNanoseconds` is 0, no command is slow.
    mutating func takeSlow(before head: UInt64, now: UInt64, slowNanoseconds: UInt64) -> [(entry: Entry, count: Int)] {
        var end = head == .max ? entries.count : 0
        while end + 1 < entries.count, entries[end + 1].sequence <= head { end += 1 }
        guard end > 0 else { return [] }
        defer { entries.removeFirst(end) }
        guard entries[0].startedAt + slowNanoseconds <= now, slowNanoseconds > 0 else { return [] }
        return slowEntries(before: end, startedBy: now - slowNanoseconds)
    }

    @inline(never)
    private func slowEntries(before end: Int, startedBy time: UInt64) -> [(entry: Entry, count: Int)] {
        var slow: [(entry: Entry, count: Int)] = []
        // A pipeline has few distinct commands, so a linear search is cheaper than hashing.
        var kinds: [(command: CommandTable.Index, count: Int, last: Int)] = []
        slow.reserveCapacity(min(end, Self.alikeMax))
        for entry in entries[..<end] where !entry.waitsOnPurpose && entry.startedAt <= time {
            let kind = kinds.firstIndex { $0.command == entry.command } ?? kinds.count
            if kind == kinds.count { kinds.append((entry.command, 0, 0)) }
            if kinds[kind].count == Self.alikeMax {
                slow[kinds[kind].last].count += 1
            } else {
                kinds[kind] = (entry.command, kinds[kind].count + 1, slow.count)
                slow.append((entry, 1))
            }
        }
        return slow
    }
}
