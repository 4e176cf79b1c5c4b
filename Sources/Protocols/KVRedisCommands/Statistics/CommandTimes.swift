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

    /// The duration at which a command counts as slow, or 0 if commands are not timed.
    let slowNanoseconds: UInt64
    /// The maximum number of entries; further commands are not timed.
    ///
    /// Only commands that take no reply slot can reach this limit.
    private let countMax: Int
    private var entries: ContiguousArray<Entry> = []

    init(_ settings: RESPSettings) {
        (slowNanoseconds, countMax) = (settings.slowNanoseconds, 2 * settings.requestsInFlightMax)
    }

    var isEmpty: Bool { entries.isEmpty }

    mutating func append(_ entry: Entry) { if entries.count < countMax { entries.append(entry) } }

    /// Marks the most recent command as a blocking command, whose wait is intentional.
    mutating func excuseLast() { if !entries.isEmpty { entries[entries.count - 1].waitsOnPurpose = true } }

    /// Removes the commands whose reply slots are all before `head`, and returns the slow ones.
    mutating func takeSlow(before head: UInt64, now: UInt64) -> [(entry: Entry, count: Int)] {
        var end = head == .max ? entries.count : 0
        while end + 1 < entries.count, entries[end + 1].sequence <= head { end += 1 }
        guard end > 0 else { return [] }
        defer { entries.removeFirst(end) }
        return entries[0].startedAt + slowNanoseconds <= now ? slowEntries(before: end, now: now) : []
    }

    @inline(never)
    private func slowEntries(before end: Int, now: UInt64) -> [(entry: Entry, count: Int)] {
        var slow: [(entry: Entry, count: Int)] = []
        var places: [CommandTable.Index: [Int]] = [:]
        for entry in entries[..<end] where !entry.waitsOnPurpose && entry.startedAt + slowNanoseconds <= now {
            if let alike = places[entry.command], alike.count == Self.alikeMax {
                slow[alike[Self.alikeMax - 1]].count += 1
            } else {
                places[entry.command, default: []].append(slow.count)
                slow.append((entry, 1))
            }
        }
        return slow
    }
}
