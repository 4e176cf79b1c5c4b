import KVRedisFormat
import Testing

struct LongStringTests {
    /// The body of a payload: an `a`, repeated by `references` back-references of 264 bytes each.
    private func compressed(references: Int, statedLength: Int? = nil) -> [UInt8] {
        let stream = [0, 0x61] + repeatElement([0xe0, 0xff, 0] as [UInt8], count: references).joined()
        return [0, 0xc3] + length(stream.count) + length(statedLength ?? 1 + 264 * references) + stream
    }

    private func decoded(_ body: [UInt8], bytesMax: Int) throws -> DumpPayload {
        try DumpPayload(decoding: DumpPayload.withChecksum(body + [6, 0]), bytesMax: bytesMax)
    }

    @Test func `a compressed string may exceed 16 MiB, up to the caller's limit`() throws {
        let (body, count) = (compressed(references: 64_000), 16_896_001)
        let string = try decoded(body, bytesMax: count + 32).elements[0].member
        #expect(string.count == count && string.prefix(300) + string.suffix(300) == .init(repeating: 0x61, count: 600))
        #expect(throws: DumpPayload.Failure.tooLarge) { try decoded(body, bytesMax: count + 31) }
    }

    @Test func `an overlapping reference repeats its whole period`() throws {
        // The literals abc, then 8 bytes from a distance of 3.
        let payload = try decoded([0, 0xc3, 6, 11, 2, 0x61, 0x62, 0x63, 0xc0, 2], bytesMax: 100)
        #expect(payload.elements[0].member == Array("abcabcabcab".utf8))
    }

    @Test func `a false length is bad data, whether or not the string is compressed`() {
        for body in [compressed(references: 2, statedLength: 512 << 20), [0] + length(512 << 20) + [0x61]] {
            #expect(throws: DumpPayload.Failure.badData) { try decoded(body, bytesMax: .max) }
        }
    }

    @Test func `a string over 512 MiB is too large under any limit`() {
        let body = compressed(references: 2, statedLength: 512 << 20 + 1)
        #expect(throws: DumpPayload.Failure.tooLarge) { try decoded(body, bytesMax: .max) }
    }

    @Test func `a source that yields fewer bytes than it has stated fails the file`() {
        struct Short: StringSource {
            let length = 3
            func forEachPiece(pieceBytes: Int, _ body: ([UInt8]) throws -> Void) throws { try body([1, 2]) }
        }
        var writer = RDBWriter(for: .redis7, createdAtMs: 0) { _ in }
        #expect(throws: InconsistentSource.self) { try writer.add(RedisKey([1]), pieces: Short()) }
    }
}
