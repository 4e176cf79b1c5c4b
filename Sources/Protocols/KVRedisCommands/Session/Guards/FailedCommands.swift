import KVBase
import KVRequests

/// A connection's failed commands, for as long as it has commands that the client sent without knowing of the errors.
struct FailedCommands {
    /// The failures of one turn.
    private struct Group {
        /// The first failed command of each slot, and the first one that stops the writes to all slots.
        var firsts: [Slot: UInt64] = [:]
        var firstOfAll = UInt64.max
        /// The first failed read; it also stops the scripts that do not declare its keys.
        var firstRead = UInt64.max
        var firstOfAny = UInt64.max
        /// The error for the stopped writes.
        var error: ServiceError
        /// All errors are written once the commands before this sequence number are answered.
        var end: UInt64 = 0
        /// How many bytes of input had reached this host when the last error was sent.
        var inputEnd = Int.max

        func stops(_ write: CommandReach, numbered number: UInt64) -> Bool {
            let first = write.extent == .all ? firstOfAny : write.extent == .declared ? firstRead : .max
            return min(first, firstOfAll) < number || write.slots.contains { firsts[$0] ?? .max < number }
        }

        mutating func add(_ slots: [Slot], numbered number: UInt64) {
            for slot in slots { firsts[slot] = min(number, firsts[slot] ?? .max) }
        }
    }

    /// Further failures join the last group, and so are remembered a little longer than necessary.
    private static let groupsMax = 64

    private var groups: [Group] = []
    private var isTurnOpen = false

    var isEmpty: Bool { groups.isEmpty }

    /// Notes a failed command, whose error is written once the commands before `end` are answered.
    mutating func note(_ reach: CommandReach, numbered number: UInt64, end: UInt64, isRead: Bool, _ error: ServiceError)
    {
        let stopping = error.stoppingWrite
        if groups.isEmpty || (groups.count < Self.groupsMax && (!isTurnOpen || groups.last?.error != stopping)) {
            groups.append(Group(error: stopping))
        }
        isTurnOpen = true
        var group = groups.removeLast()
        group.add(reach.slots, numbered: number)
        if reach.extent >= (isRead ? .declared : .all) { group.firstOfAll = min(group.firstOfAll, number) }
        if isRead { group.firstRead = min(group.firstRead, number) }
        (group.firstOfAny, group.end, group.inputEnd) = (min(group.firstOfAny, number), max(group.end, end), .max)
        groups.append(group)
    }

    /// Returns the error for a write that must not run, and whether a read has stopped it.
    ///
    /// Later writes may rely on the stopped one, as a DEL relies on the COPY before it, so its slots are stopped too.
    /// A command that is being dispatched has the number `.max`.
    mutating func stop(_ write: CommandReach, numbered number: UInt64) -> (error: ServiceError, isBehindRead: Bool)? {
        guard let position = groups.lastIndex(where: { $0.stops(write, numbered: number) }) else { return nil }
        let own = min(number, .max - 1)
        groups[position].add(write.slots, numbered: own)
        if write.extent == .all { groups[position].firstOfAll = min(groups[position].firstOfAll, own) }
        return (groups[position].error, groups[position].firstRead < number)
    }

    /// Lets the failures stop every later write.
    mutating func widen() {
        for position in groups.indices { groups[position].firstOfAll = groups[position].firstOfAny }
    }

    /// Notes that the errors of the commands before `head` are being sent, and how much input has `arrived` by now.
    mutating func noteSent(before head: UInt64, arrived: @autoclosure () -> Int) {
        guard groups.contains(where: { $0.end <= head }) else { return }
        let bytes = arrived()
        for position in groups.indices where groups[position].end <= head {
            groups[position].inputEnd = min(groups[position].inputEnd, bytes)
        }
    }

    mutating func endTurn() { isTurnOpen = false }

    /// Forgets the failures that the client may have known when it sent the input from `offset` on.
    mutating func forget(knownAt offset: Int) {
        groups.removeAll { $0.inputEnd <= offset }
    }
}
