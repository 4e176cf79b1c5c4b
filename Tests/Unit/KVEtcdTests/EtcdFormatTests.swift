import KVBase
import KVFakeService
import KVRequests
import Testing

@testable import KVEtcd

/// Logs, tablets and other nodes hold these bytes, so changing them needs a new feature level.
@Suite struct EtcdFormatTests {
    private let store = MemoryEtcdRows()

    /// Pairs of hexadecimal digits; the spaces only group them.
    private func hex(_ text: String) -> [UInt8] {
        let digits = text.compactMap(\.hexDigitValue)
        return stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] * 16 + digits[$0 + 1]) }
    }

    @Test func `commands keep their bytes`() throws {
        let keys = EtcdKeyRange([97], end: [98])
        var (range, put) = (EtcdRange(keys), EtcdPut([97], [118], lease: 7))
        (range.isKeysOnly, range.order, range.target, range.limit, range.revision) = (true, .descending, .value, 1, 2)
        (range.modRevisionMin, range.modRevisionMax, range.createRevisionMin, range.createRevisionMax) = (3, 4, 5, 6)
        (range.knownCount, put.returnsPrevious, put.keepsLease) = (7, true, true)
        let transaction = EtcdTransaction(if: [EtcdComparison(keys, .lease, .less, 9)], then: [], else: [.remove("a")])
        let key = EtcdImportStep.Key(put, createRevision: 2, modRevision: 3, version: 4)
        try store.write(.set("a"), .remove("a"), .set("b"))
        try store.run(.compact(revision: 4, isPhysical: false))
        let cases: [(EtcdCommand, String)] = [
            (.step(.range(range)), "00 00 0161 0162 0a 02 04 01 02 03 04 05 06 07"),
            (.step(.put(put)), "00 01 0161 0176 07 05"),
            (.step(.delete(keys, returnsPrevious: true)), "00 02 0161 0162 01"),
            (.step(.transaction(transaction)), "00 03  01 0161 0162 04 02 09 00  00  01 02 0161 00 00"),
            (.compact(revision: 300, isPhysical: true), "01 ac02 01"),
            (.grant(lease: -1, seconds: 5), "02 ffffffffffffffffff01 05"),
            (.renew(lease: 7), "03 07"), (.revoke(lease: 7), "04 07"),
            (.timeToLive(lease: 7, withKeys: true), "05 07 01"), (.leases, "06"),
            (.importing(id: 9, .begin), "07 09 00"), (.importing(id: 9, .cancel), "07 09 03"),
            (
                .importing(id: 9, .add(leases: [.init(id: 7, seconds: 5)], keys: [key])),
                "07 09 01  01 07 05  01 0161 0176 07 05 02 03 04"
            ),
            (.importing(id: 9, .finish(sourceRevision: 5, keyCount: 1)), "07 09 02 05 01"),
            (.state, "08"), (.events(from: 2, keys), "09 02 0161 0162"), (.expire(lease: 7, renewal: 2), "0a 07 02"),
            (.collect(try EtcdGarbage(in: store.view(), below: 4, count: 9)), "0b 0100 0400 03  01 0161 0200 0300 01"),
            (.deleteMany(keys, bytesMax: 300), "0c 0161 0162 ac02"),
        ]
        for (command, text) in cases {
            #expect(command.encoded == hex(text))
            #expect(try command.transmitted() == command)
        }
    }

    @Test func `requests name their operation, slot and feature level`() {
        let cases: [(EtcdCommand, String)] = [
            (.leases, "05 00 0201 00 00 06"), (.renew(lease: 7), "2c 00 0201 00 01 0307"),
            (.revoke(lease: 7), "2c 00 0201 00 01 0407"),
        ]
        for (command, text) in cases {
            let batch = command.request(in: MemoryEtcdRows.slot)
            #expect(batch.bytes == hex(text))
        }
    }

    @Test func `rows keep their bytes`() throws {
        try store.run(.grant(lease: 7, seconds: 60))
        try store.write(.set("a\0", "v"), .set("a\0", "ww", lease: 7))
        let (first, second) = ("0200 02 01 00 01", "0300 02 02 07 02")
        let rows = [
            ("61 0000000000000007 6100", ""), ("6b 6100", second), ("6c 0000000000000007", "3c 01 01 02"),
            ("6f 6100ff0000 0000000000000003", first), ("73", "0100 03 00 01 01 04 07 01 01 00 00"),
            ("76 0000000000000002 00000000", "01 026100 \(first) 76"),
            ("76 0000000000000003 00000000", "03 026100 \(second) \(first) 7777"),
        ]
        #expect(store.rows == Dictionary(uniqueKeysWithValues: rows.map { (hex("05 0102" + $0), hex($1)) }))
    }

    @Test func `results keep their bytes`() throws {
        try store.write(.set("a"), .set("b"))
        try store.run(.compact(revision: 2, isPhysical: false))
        let cases: [(EtcdCommand, String)] = [
            (
                .step(.list(limit: 1)),
                "120c 0a0161 1002 1802 2001 2a0176 1801 2002  03 02 00  05 0161 01 02 00  12000000"
            ),
            (.step(.list(at: 1)), "03 02 07 00 00000000"),
            (
                .events(from: 3, .everything),
                "03 02 00  17 03 01 01 00 03 0162 0e 120c 0a0162 1003 1803 2001 2a0176 00  00000000"
            ),
        ]
        for (command, text) in cases {
            let result = try store.run(command)
            let encoded = result.encoded()
            #expect(encoded == hex(text))
            #expect(try encoded.withUnsafeBytes(EtcdResult.init(decoding:)) == result)
        }
    }
}
