import KVBase
import KVRequests

// `CollectionRepair` describes the arguments. As logged commands, both are refused, as in earlier releases.

extension CommandRun {
    /// KV.CHECK.
    func checkTable() throws {
        reply(try collectionWithBuckets(arguments[0], for: { try read($0, $1) })?.isDamaged() ?? false)
    }

    /// KV.REPAIR.
    func repairTable() throws {
        let cursor = try cursor(4)
        reply(Int(clamping: try collectionWithBuckets(arguments[0], for: edit)?.repair(from: cursor) ?? 0))
    }

    private func collectionWithBuckets(
        _ key: Bytes,
        for open: (Bytes, ValueType) throws -> StoredCollection?
    ) throws -> StoredCollection? {
        guard let kind = try workspace.row(of: key)?.kind, kind.isSpread else { return nil }
        return try open(key, kind.type).flatMap { $0.hasBuckets ? $0 : nil }
    }
}
