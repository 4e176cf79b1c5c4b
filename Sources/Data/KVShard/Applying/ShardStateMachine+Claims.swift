import KVBase
import KVRequests

// After a failure, a claim lets a blocked client find out whether its pop succeeded (docs/design/scripts.md).
//
// A shard stores one `TokenRecord` per client. Its `hash` field holds the sequence number of the latest attempt.

extension ShardStateMachine {
    /// Runs a pop for a blocked client, and stores the reply if an element was popped.
    ///
    /// Returns nil if rows must be read first.
    func claim(_ request: Request, _ stamp: ClaimStamp) throws(ApplyError) -> StagedReply? {
        let row = try record(RecordRows.claim(of: stamp.client))
        guard try hasRows(for: request), let row else { return nil }
        if let kept = try keptReply(in: row, to: stamp) { return kept }
        let before = Savepoint(of: &entry)
        let answer = try performOnKeys(request)
        guard answer.outcome == .result, !entry.arena.withUnsafeBytes({ reply(answer, in: $0).isEmptyHanded }) else {
            return answer
        }
        var encoded: [UInt8] = []
        encode(answer, tag: 0, to: &encoded)
        guard keep(encoded, for: stamp) else {
            goBack(to: before)
            return entry.failedAsFull()
        }
        return answer
    }

    /// Returns the reply that is stored for a claim.
    ///
    /// If no reply is stored yet, this method stores and returns the reply given in `encoded`.
    func settle(_ stamp: ClaimStamp, as encoded: UnsafeRawBufferPointer) throws(ApplyError) -> StagedReply? {
        guard let row = try record(RecordRows.claim(of: stamp.client)), entry.missing.isEmpty else { return nil }
        if let kept = try keptReply(in: row, to: stamp) { return kept }
        let bytes = Array(encoded)
        guard keep(bytes, for: stamp) else { return entry.failedAsFull() }
        return try parsed(bytes) { bytes throws(DecodingError) in try entry.reply(from: bytes) }
    }

    /// Returns the reply stored for the claim attempt that `stamp` identifies, or nil if the attempt may still run.
    ///
    /// If a later attempt has superseded this one, the reply is an empty result.
    private func keptReply(in row: [UInt8]?, to stamp: ClaimStamp) throws(ApplyError) -> StagedReply? {
        guard let row else { return nil }
        return try parsed(row) { bytes throws(DecodingError) -> StagedReply? in
            let record = try TokenRecord(bytes)
            guard record.expiresAt > entry.mark.loggedTime, record.hash >= stamp.sequence else { return nil }
            return record.hash == stamp.sequence ? try entry.reply(from: record.reply) : StagedReply(outcome: .absent)
        }
    }

    private func keep(_ reply: [UInt8], for stamp: ClaimStamp) -> Bool {
        let expiresAt = entry.mark.loggedTime + ClaimStamp.keptMilliseconds
        let row = TokenRecord.encoded(expiresAt: expiresAt, hash: stamp.sequence, reply: reply)
        guard entry.write(RecordRows.claim(of: stamp.client), row) else { return false }
        entry.mark.flags.insert(.holdsRecords)
        return true
    }
}
