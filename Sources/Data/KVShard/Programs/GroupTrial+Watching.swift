import KVBase
import KVRequests

// Decides whether a watched key has stayed absent. The log gets only the result, because replicas remember different
// removals.

extension GroupTrial {
    /// Whether the condition of a `check` holds; `bytes` is its encoding.
    func holds(_ check: Request, _ bytes: UnsafeRawBufferPointer) -> Bool {
        guard let revision = check.absenceRevision else { return holds(bytes) }
        return hasStayedAbsent(check.key, in: check.slot, since: revision)
    }

    /// Rewrites a transaction in a session, whose checks are logged; nil if it needs no change.
    ///
    /// Each `Absence` that holds becomes a plain check for an absent key. The others stay, and fail on every replica.
    func settlingAbsences(inSession request: Request, _ whole: UnsafeRawBufferPointer) -> [UInt8]? {
        guard case .inSession(_, let inner) = request.body,
            let transaction = try? Request(inner, from: .logged), case .transaction(let encoded) = transaction.body
        else { return nil }
        var (reader, settled, copiedEnd) = (ByteReader(encoded), [UInt8](), 0)
        // The checks come first.
        while let bytes = try? reader.readLengthPrefixed(), let check = try? Request(bytes, from: .logged),
            check.operation == .check
        {
            guard let revision = check.absenceRevision else { continue }
            guard hasStayedAbsent(check.key, in: check.slot, since: revision) else { return nil }
            settled += encoded[copiedEnd..<reader.offset - bytes.count - varintSize(UInt64(bytes.count))]
            settled.append(lengthPrefixed: Self.check(forAbsent: check.key))
            copiedEnd = reader.offset
        }
        guard copiedEnd > 0 else { return nil }
        return Array(whole.dropLast(encoded.count)) + settled + encoded[copiedEnd...]
    }

    private func holds(_ check: UnsafeRawBufferPointer) -> Bool {
        var holds = false
        run(check) { holds = $0.outcome == .done }
        return holds
    }

    private static func check(forAbsent key: UnsafeRawBufferPointer) -> [UInt8] {
        var batch = RequestBatch()
        batch.check(key, .absent, tag: 0)
        return batch.bytes
    }

    /// A key that was absent at `revision` has existed since then if it has had a row with a higher version.
    private func hasStayedAbsent(_ key: UnsafeRawBufferPointer, in slot: Slot, since revision: UInt64) -> Bool {
        // If this fails, so has the job.
        guard let overlay = try? overlay(for: slot, key: key) else { return false }
        let unapplied = overlay.newestUnappliedRemoval(of: key)
        guard Self.check(forAbsent: key).withUnsafeBytes(holds) else { return false }
        let expired = overlay.entry.known[key].flatMap { $0.state == .present ? $0.version : nil } ?? 0
        let applied = pass?.newestRemoval(of: key, in: overlay.shard) ?? overlay.removals?.newestVersion(of: key)
        return max(unapplied, expired, applied ?? .max) <= revision
    }
}

extension ShardStateMachine {
    /// Like `RemovalTable.newestVersion`, for the removals of an overlay that the shard may not have applied.
    fileprivate func newestUnappliedRemoval(of key: UnsafeRawBufferPointer) -> UInt64 {
        // An overlay knows each key that it has written, which saves the search for most keys.
        guard entry.known.position(of: key) != nil || entry.collections.cleared != .none else { return 0 }
        return computed.reduce(entry.removals.newestVersion(of: key)) {
            max($0, $1.changes.removals.newestVersion(of: key))
        }
    }
}
