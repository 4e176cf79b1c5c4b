import KVAccess
import KVRequests

/// A connection's commands from their arrival until their replies are written, for the node's list of slow requests.
struct CommandTimes {
    struct Entry {
        /// The next reply slot when the command arrived; its own slots end where the next command's begin.
        var sequence: UInt64
        var startedAt: UInt64
        var key: KeyStart
        var command: CommandTable.Index
        var waitsOnPurpose = false
    }

    /// Of the calls of one command that end together, only so many are listed, or one pipeline would fill the list.
    static let alikeMax = 4

    /// Zero if nothing is timed.
    let slowNanoseconds: UInt64
    /// Only commands without a reply slot can exceed this; they are not timed.
    private let countMax: Int
    private var entries: ContiguousArray<Entry> = []

    init(_ settings: RESPSettings) {
        (slowNanoseconds, countMax) = (settings.slowNanoseconds, 2 * settings.requestsInFlightMax)
    }

    var isEmpty: Bool { entries.isEmpty }

    mutating func append(_ entry: Entry) { if entries.count < countMax { entries.append(entry) } }

    /// Notes that the latest command blocks.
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

extension RESPConnection {
    /// Starts timing the command that is about to run.
    func time(_ index: Int, _ entry: CommandTable.Entry, _ arguments: Arguments) {
        let key = entry.firstKey == 1 && arguments.count > 1 ? KeyStart(arguments[1]) : subject(index, arguments)
        times.append(.init(sequence: pending.tail, startedAt: current.startedAt, key: key, command: current.command))
    }

    /// Reports the slow commands that were answered, or whose client has given up on them.
    func noteAnswers(now: UInt64) {
        activity.answeredAt = now
        guard !times.isEmpty else { return }
        for (entry, count) in times.takeSlow(before: pending.isEmpty || isClosed ? .max : pending.head, now: now) {
            let name = shared.table.commands[Int(entry.command)].name
            var request = ServedRequest(
                .resp,
                name,
                key: entry.key,
                user: service.name,
                nanoseconds: now - entry.startedAt
            )
            request.count = count
            service.noteSlow(request)
        }
    }

    /// The first key, pattern or channel; never another argument, which could be a value or a password.
    @inline(never)
    private func subject(_ index: Int, _ arguments: Arguments) -> KeyStart {
        guard shared.table.entries[index].flags.contains(.transaction) else {
            return ownSubject(index, arguments) ?? KeyStart()
        }
        var key: KeyStart?
        for queued in queue?.commands ?? [] {
            queued.withArguments { key = ownSubject(queued.index, $0) }
            if key != nil { break }
        }
        return key ?? KeyStart()
    }

    private func ownSubject(_ index: Int, _ arguments: Arguments) -> KeyStart? {
        let entry = shared.table.entries[index]
        guard arguments.count > 1, !entry.flags.isDisjoint(with: [.readOnly, .write, .script, .container, .publishes])
        else { return nil }
        if entry.firstKey == 1 { return KeyStart(arguments[1]) }
        let command = shared.table.commands[index]
        let position: Int? =
            switch command.name {
            case "keys", "publish", "spublish": 1
            case "scan": stride(from: 3, to: arguments.count, by: 2).first { arguments.matches($0 - 1, "MATCH") }
            default: (try? keyIndices(command, arguments))?.first
            }
        return position.flatMap { $0 < arguments.count ? KeyStart(arguments[$0]) : nil }
    }
}
