import KVBase
import KVCollections
import KVRaft
import KVRequests
import KVShard

/// Reassembles large writes that were logged in several parts.
///
/// Pass it a group's entries in log order.
struct PartedCommands {
    /// The stored parts that no `runParts` command has used yet.
    private var parts: [PageKey: [UInt8]] = [:]
    /// The parts of each shard's unfinished write set, by their number.
    private var writeSets: [ShardID: (round: RoundID, parts: [UInt32: [UInt8]])] = [:]
    /// Each shard's last finished round, because a step can be logged more than once.
    private var finished: [ShardID: RoundID] = [:]
    /// Whether a command referred to parts that are no longer in the log.
    private(set) var isIncomplete = false

    /// Returns the commands in an entry.
    ///
    /// If the entry completes a large write that was logged in several parts, the commands of that write are appended.
    mutating func commands(of entry: Entry, group: GroupID) -> [LoggedCommand] {
        let own = LoggedCommand.commands(of: entry, group: group)
        return own.isEmpty ? [] : own + commands(runBy: entry)
    }

    /// Remembers the parts that the entry stores, and returns the commands of the multi-part writes that it executes.
    private mutating func commands(runBy entry: Entry) -> [LoggedCommand] {
        entry.payload.withUnsafeBytes { payload in
            var (reader, commands) = (EntryReader(payload), [LoggedCommand]())
            while let command = try? reader.next(),
                let request = try? Request(command.request(in: payload), from: .logged)
            {
                if case .rows(let fields) = request.body, let rows = try? LoggedRows(fields, in: request.slot) {
                    for change in rows.changes.pages where LoggedParts.isID(change.key.id) && change.key.part == .node {
                        parts[change.key] = change.page
                    }
                } else if case .runParts(let fields) = request.body,
                    let logged = try? LoggedParts(fields, in: request.slot)
                {
                    commands += take(logged, for: command)
                } else if case .round(let fields) = request.body, let step = try? RoundCommand(fields) {
                    commands += follow(step, for: command)
                }
            }
            return commands
        }
    }

    private mutating func take(_ logged: LoggedParts, for command: EntryCommand) -> [LoggedCommand] {
        var joined: [UInt8] = []
        for number in 0..<logged.count {
            guard let part = parts.removeValue(forKey: logged.page(number)) else {
                isIncomplete = true
                return []
            }
            joined += part
        }
        return LoggedCommand.commands(joinedIn: joined, shard: command.shard, epoch: command.epoch)
    }

    /// Remembers a part of a write set, or returns the commands of the parts that a finish applies.
    private mutating func follow(_ logged: RoundCommand, for command: EntryCommand) -> [LoggedCommand] {
        let (shard, round) = (command.shard, logged.round)
        guard round > finished[shard] ?? RoundID(), round >= writeSets[shard]?.round ?? round else { return [] }
        switch logged.step {
        case .part(let number, let part):
            if writeSets[shard]?.round != round { writeSets[shard] = (round, [:]) }
            writeSets[shard]?.parts[number] = part
            return []
        case .finish(let writes?) where writes.partCount > 0:
            finished[shard] = round
            guard let stored = writeSets.removeValue(forKey: shard), stored.round == round,
                stored.parts.count == writes.partCount
            else {
                isIncomplete = true
                return []
            }
            let joined = stored.parts.ordered { $0.key < $1.key }.flatMap(\.value)
            return LoggedCommand.commands(joinedIn: joined, shard: shard, epoch: command.epoch)
        default: return []
        }
    }
}
