import KVBase
import KVRequests
import Testing

@testable import KVRouting

struct ShardQueryTests {
    private func query(limit: Int, isReversed: Bool = false) -> ShardQuery {
        let scan = ScanRequest(start: [1], end: [9], limit: limit, isReversed: isReversed, consistency: .stale)
        return ShardQuery(scan: scan, consistency: .stale, shards: (0..<4).map { ShardID($0) })
    }

    private func part(_ keys: UInt8..., hasMore: Bool = false) -> ShardFindings {
        let rows = keys.map { ScanPage.Row(key: [$0], value: [7], version: 3, expiresAt: 4) }
        return ShardFindings([ShardID(0)], page: ScanPage(rows: rows, hasMore: hasMore))
    }

    @Test func `parts merge in key order up to the limit`() {
        #expect(query(limit: 4).merge([part(1, 4), part(), part(2, 3)]).findings.page == part(1, 2, 3, 4).page)
        let (findings, isCutShort) = query(limit: 3, isReversed: true).merge([part(4, 1), part(3, 2, hasMore: true)])
        #expect(findings.page == part(4, 3, 2, hasMore: true).page && !isCutShort)
    }

    @Test func `a page never passes the last key of a part that has more`() {
        let (findings, isCutShort) = query(limit: 9).merge([part(1, 8), part(2, 3, hasMore: true)])
        #expect(findings.page == part(1, 2, 3, hasMore: true).page && isCutShort)
    }

    @Test func `a node is first asked for little more than its share`() {
        #expect(query(limit: 1_600).part([ShardID(1)], isShortened: true).limit == 532)
        #expect(query(limit: 10).part([ShardID(1)], isShortened: true).limit == 10)
    }

    @Test func `a query has the documented bytes, and no prefix of them decodes`() throws {
        let bytes: [UInt8] = [2, 4, 0, 1, 2, 3, 11, 1, 1, 1, 9, 0, 5]
        #expect(query(limit: 5, isReversed: true).encoded == bytes)
        #expect(try ShardQuery(decoding: bytes) == query(limit: 5, isReversed: true))
        for end in bytes.indices {
            #expect(throws: DecodingError.self) { try ShardQuery(decoding: Array(bytes[..<end])) }
        }
    }

    @Test func `counts by database are sent and added up, also with the total of an earlier version`() throws {
        let query = ShardQuery(scan: nil, consistency: .stale, shards: [ShardID(0), ShardID(1)], censusPrefix: [])
        #expect(try ShardQuery(decoding: query.encoded) == query)
        var census = KeyCensus(total: 2)
        census.add(KeyCensus.Count(expiresAt: 7_000), toDatabase: 3)
        let recent = try ShardFindings(decoding: ShardFindings([ShardID(0)], census: census).encoded)
        // Shard 1 has five keys and no rows.
        let earlier = try ShardFindings(decoding: [1, 1, 5, 0])
        let counts = query.merge([recent, earlier]).findings.census.counts
        #expect(counts[0].keys == 7 && counts[3] == KeyCensus.Count(keys: 1, expiring: 1, expirySeconds: 7))
    }

    @Test func `a value that is left out is sent as its length`() throws {
        var row = ScanPage.Row(key: [7], value: [], version: 2, expiresAt: 0)
        row.omittedValueBytes = 1 << 28
        let findings = ShardFindings([ShardID(1)], page: ScanPage(rows: [row], hasMore: false))
        let start: [UInt8] = [1, 1, 0, 0, 1, 7, 0, 2, 0, 128]
        #expect(findings.encoded == start + [128, 128, 128, 128, 1])
        #expect(try ShardFindings(decoding: findings.encoded) == findings)
        for bytes in [start, start + [0]] { #expect(throws: DecodingError.self) { try ShardFindings(decoding: bytes) } }

        var event = ChangeEvent(shard: ShardID(1), revision: 2, key: [7], kind: .set, type: .string, time: 3)
        event.omittedValueBytes = 1 << 28
        let changes = [ShardChanges(shard: ShardID(1), floor: 0, newest: 2, through: 2, events: [event])]
        #expect(changes.encoded == [1, 0, 2, 2, 0, 1, 8, 32, 0, 0, 2, 3, 0, 1, 7, 128, 128, 128, 128, 1])
        #expect(try [ShardChanges](decoding: changes.encoded) == changes)
    }

    @Test func `a row that would overflow the answer is left for the next page`() throws {
        var findings = part(1, 2)
        #expect(try ShardFindings(decoding: findings.encoded) == findings)
        findings.page.rows[0].value = [UInt8](repeating: 0, count: 3 << 20)
        findings.page.rows[1].value = [UInt8](repeating: 0, count: Limits.valueBytesMax)
        let page = try ShardFindings(decoding: findings.encoded).page
        #expect(page.rows.map(\.key) == [[1]] && page.hasMore)
    }
}
