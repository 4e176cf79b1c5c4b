import KVBase
import KVRaft
import KVReplication

/// Keeps the payloads that the data groups' leaders send, until some replica applies them.
struct SentEntries {
    private struct Position: Hashable {
        let group: GroupID
        let index: LogIndex
        let term: Term
    }

    private var payloads: [Position: [UInt8]] = [:]
    private var appliedIndexes: [GroupID: LogIndex] = [:]

    mutating func sent(in group: GroupID, _ entries: [Entry]) {
        for entry in entries where group != .controller && entry.index > appliedIndexes[group, default: 0] {
            payloads[Position(group: group, index: entry.index, term: entry.term)] = entry.payload
        }
    }

    /// Whether the entry has commands for shards, and `take` has not been called for it.
    func isNew(_ entry: AppliedEntry, in group: GroupID) -> Bool {
        group != .controller && entry.hasCommands && entry.index > appliedIndexes[group, default: 0]
    }

    /// Returns the payload of an applied entry; nil if it was never sent, as in a group with one replica.
    mutating func take(_ entry: AppliedEntry, in group: GroupID) -> [UInt8]? {
        appliedIndexes[group] = entry.index
        return payloads.removeValue(forKey: Position(group: group, index: entry.index, term: entry.term))
    }
}
