import KVRedisFormat
import Testing

struct DumpPayloadTests {
    private func decoded(_ body: [UInt8], version: UInt8 = 12) throws(DumpPayload.Failure) -> DumpPayload {
        try DumpPayload(decoding: DumpPayload.withChecksum(body + [version, 0]))
    }

    @Test func `the checksum has the check value of CRC-64 Jones`() {
        #expect(Array(DumpPayload.withChecksum(Array("123456789".utf8)).suffix(8)) == hex("cad9b8c414d9c6e9"))
    }

    private static let written: [(DumpPayload, String)] = [
        (DumpPayload(.string, [element("")]), "00 00 0600"),
        (DumpPayload(.list, [element("a"), element("1")]), "01 02 0161 0131 0600"),
        (DumpPayload(.set, [element("a")]), "02 01 0161 0600"),
        (
            DumpPayload(.sortedSet, [element("a", score: 0.1), element("b", score: .infinity)]),
            "03 02 0161 03302e31 0162 fe 0600"
        ),
        (DumpPayload(.hash, [element("a", "v")]), "04 01 0161 0176 0600"),
        (
            DumpPayload(.hash, [element("a", expiresAt: 9), element("b"), element("c", expiresAt: 7 + (1 << 32))]),
            "18 0900000000000000 03 01 0161 00 00 0162 00 80ffffffff 0163 00 0c00"
        ),
    ]

    @Test(arguments: written)
    func `a value is written in the oldest version that can express it`(value: DumpPayload, bytes: String) throws {
        #expect(Array(value.encoded().dropLast(8)) == hex(bytes))
        #expect(try DumpPayload(decoding: value.encoded()) == value)
    }

    @Test func `lengths, scores and expiries at their limits read back`() throws {
        let lengths = [63, 64, 16_383, 16_384].map { element(repeated("x", $0)) }
        let scores = [Double.leastNonzeroMagnitude, -.greatestFiniteMagnitude, 1 / 3].map { element("m", score: $0) }
        let expiries = [1, (1 << 48) - 1].map { element("f", expiresAt: $0) }
        for value in [DumpPayload(.list, lengths), DumpPayload(.sortedSet, scores), DumpPayload(.hash, expiries)] {
            #expect(try DumpPayload(decoding: value.encoded()) == value)
        }
    }

    @Test func `each kind of bad payload has its failure`() {
        let wrong = DumpPayload.Failure.wrongVersionOrChecksum
        #expect(throws: wrong) { try DumpPayload(decoding: hex("0000 0600 0000000000000000")) }
        #expect(throws: wrong) { try DumpPayload(decoding: hex("00")) }
        for body in ["", "00 0261", "02 00", "63 00", "00 0161 00"] {
            #expect(throws: DumpPayload.Failure.badData) { try decoded(hex(body)) }
        }
        #expect(throws: DumpPayload.Failure.unsupportedType) { try decoded(hex("07 00 00")) }
    }

    @Test func `a value may have 16 MiB, with 32 bytes counted for each element`() throws {
        func list(_ count: Int) -> [UInt8] { [1] + length(count) + [UInt8](repeating: 0, count: count) }
        #expect(try decoded(list(524_289)).elements.count == 524_289)
        #expect(throws: DumpPayload.Failure.tooLarge) { try decoded(list(524_290)) }
        // A 2-byte compressed string that declares an uncompressed size of 4 GiB.
        #expect(throws: DumpPayload.Failure.tooLarge) { try decoded(hex("00 c3 02 80ffffffff 0061")) }
    }
}
