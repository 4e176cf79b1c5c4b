package import KVBase
import KVRequests

extension Entry {
    /// The split that this entry of a data group orders; nil for any other entry.
    package var split: ShardSplit? {
        guard kind == .commands, case .split(let split, _) = ShardOrderEntry(payload)?.order else { return nil }
        return split
    }
}
