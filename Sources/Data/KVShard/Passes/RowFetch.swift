package import KVBase
import KVCollections
import KVRequests
import KVStorage

/// Answers a round's query at a shard's leader.
package struct RowFetch<Store: RowStore>: Sendable {
    /// The size in bytes at which an answer is cut short; the coordinator then asks for the rest.
    private static var bytesMax: Int { 2 << 20 }
    private static var homeBytesMax: Int { Limit.homeFetchBytes.value }
    /// How many bytes the query's commands may read together.
    private static var workBytesMax: Int { 16 << 20 }

    private let query: RowQuery
    private let stamp: Grant.Stamp
    private var reader: ShardReader<Store>
    private let removals: RemovalTable?

    package init(
        _ query: RowQuery,
        from machine: ShardStateMachine<Store>,
        of group: GroupID,
        loggedTime: UInt64,
        millisecondsAhead: UInt64
    ) {
        (self.query, reader, removals) = (query, machine.reader, machine.removals)
        for key in query.rowKeys where key.first == TabletRows.userPrefix {
            key.dropFirst().withUnsafeBytes(machine.store.noteRead)
        }
        stamp = Grant.Stamp(
            group: group,
            index: machine.mark.appliedIndex,
            revision: machine.mark.revision,
            time: loggedTime,
            millisecondsAhead: millisecondsAhead,
            slots: machine.mark.slots
        )
    }

    /// The encoded `Grant`; nil if building it would need the disk or too much work.
    package func answerFromMemory() -> [UInt8]? {
        guard query.requests.isEmpty, query.stretches.isEmpty else { return nil }
        var (grant, bytes) = (Grant(stamp: stamp), 0)
        for key in query.rowKeys {
            let found = Result { () throws -> [UInt8]?? in
                if let row = removalRow(key) { return row }
                return try reader.store.copyOfRow(key, memoryOnly: true, bytesMax: Self.homeBytesMax)
            }
            guard case .success(let row?) = found else { return nil }
            bytes += Grant.size(of: (key, row))
            guard Limit.homeFetchBytes.admits(bytes) else { return nil }
            grant.rows.append((key, row))
        }
        return grant.encoded
    }

    /// The value of a `RoundRows.removal`; nil for any other row.
    private func removalRow(_ rowKey: [UInt8]) -> [UInt8]? {
        guard let key = RoundRows.removedKey(in: rowKey), let removals else { return nil }
        var row: [UInt8] = []
        row.append(varint: key.withUnsafeBytes(removals.newestVersion))
        return row
    }

    /// Takes a snapshot, so that a worker can call `answer`.
    package mutating func pin() { reader.moment = reader.store.snapshot() }

    /// Reads the rows from disk if necessary, and returns the encoded `Grant`.
    package func answer() throws -> [UInt8] {
        var (grant, room) = (Grant(stamp: stamp), Self.bytesMax)
        for key in query.rowKeys where room > 0 {
            let row = (key, try removalRow(key) ?? reader.copyOfRow(key))
            grant.rows.append(row)
            room -= Grant.size(of: row)
        }
        for stretch in query.stretches where room > 0 { grant.stretches.append(try read(stretch, &room)) }
        if room > 0, !query.requests.isEmpty { grant.rows += pagesOfRequests(bytesMax: room) }
        return grant.encoded
    }

    private func read(_ stretch: RowQuery.Stretch, _ room: inout Int) throws -> (end: [UInt8], rows: [Grant.Row]) {
        let valueBytesMax = stretch.lower.first == TabletRows.userPrefix ? TabletRows.headerBytesMax : .max
        var walk = try ShardWalk(reader, lower: stretch.lower, upper: stretch.upper, readsStrings: true)
        var rows: [Grant.Row] = []
        let roomMin = max(0, room - stretch.bytesMax)
        while walk.isInside, room > roomMin {
            let row = (Array(walk.rowKey), Array(walk.rowBytes.prefix(valueBytesMax)))
            rows.append(row)
            room -= Grant.size(of: row)
            try walk.step()
        }
        return (walk.isInside ? Array(walk.rowKey) : stretch.upper, rows)
    }

    /// Tries the query's commands on an overlay, and returns the stored pages that they read.
    ///
    /// The result is only a forecast, so errors are ignored. If a page is still missing afterwards, the coordinator
    /// asks for it explicitly.
    private func pagesOfRequests(bytesMax: Int) -> [Grant.Row] {
        var (pages, seen, room) = ([Grant.Row](), Set(query.rowKeys), bytesMax)
        let rows = BorrowedRows(TabletMark(revision: stamp.revision, loggedTime: stamp.time)) { rowKey in
            let key = Array(rowKey)
            guard PageKey(rowKey: rowKey) != nil else { return .some(try? reader.copyOfRow(key)) }
            guard room > 0, case .success(let page) = Result(catching: { try reader.copyOfRow(key) }) else {
                return nil
            }
            if seen.insert(key).inserted {
                pages.append((key, page))
                room -= Grant.size(of: (key, page))
            }
            return .some(page)
        } firstRow: { _ in
            nil
        }
        var encoded: [UInt8] = []
        for request in query.requests { encoded.append(lengthPrefixed: request) }
        encoded.withUnsafeBytes { encoded in
            let overlay = ShardStateMachine(overlaying: rows.seed(of: reader.shard))
            overlay.trialInputs = TrialInputs(
                secret: query.chance.secret,
                revisionOrigin: stamp.revision &- query.chance.revisionsTaken
            )
            overlay.beginTrials(EntryStamp(index: 0, term: 0, time: 0))
            for request in (try? Request.requests(ofTransaction: encoded)) ?? [] where room > 0 {
                _ = try? overlay.trial(request, workEnd: Self.workBytesMax) { _ in }
            }
        }
        return pages
    }
}
