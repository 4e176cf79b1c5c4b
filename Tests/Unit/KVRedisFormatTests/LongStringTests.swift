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

    /// Reads a payload in pieces of `step` bytes; nil if its head is not that of a string.
    private func streamed(_ payload: [UInt8], step: Int) -> Result<[UInt8], DumpPayload.Failure>? {
        guard var reader = payload.withUnsafeBytes({ StringPayloadReader(head: $0, byteCount: payload.count) }) else {
            return nil
        }
        let bytes = stride(from: 0, to: payload.count, by: step).flatMap {
            reader.add(payload[$0...].prefix(step).map(\.self))
        }
        return reader.failure.map(Result.failure) ?? .success(bytes)
    }

    @Test(arguments: [1, 2, 7, 33, 5_000, 100_000])
    func `reading a payload in pieces gives the same string`(step: Int) throws {
        let text = (0..<9_000).map { UInt8($0 % 251) }
        // 9,000 literals, then references of 264 bytes from the greatest distance.
        let literals = stride(from: 0, to: text.count, by: 30).flatMap { [29] + text[$0..<$0 + 30] }
        let stream = literals + repeatElement([0xff, 0xff, 0xff] as [UInt8], count: 100).joined()
        let far = [0, 0xc3] + length(stream.count) + length(9_000 + 26_400) + stream
        for body in [[0] + length(text.count) + text, compressed(references: 100), far] {
            let whole = try decoded(body, bytesMax: 1 << 20).elements[0].member
            #expect(streamed(DumpPayload.withChecksum(body + [6, 0]), step: step) == .success(whole))
        }
    }

    @Test func `reading in pieces finds a wrong checksum, a wrong length and a wrong reference`() {
        var payload = DumpPayload.withChecksum(compressed(references: 9) + [6, 0])
        payload[payload.count - 1] ^= 1
        #expect(streamed(payload, step: 5) == .failure(.wrongVersionOrChecksum))
        let (short, long) = (
            compressed(references: 9, statedLength: 99), compressed(references: 9, statedLength: 9_999)
        )
        for body in [short, long, [0, 0xc3, 4, 4, 0, 0x61, 0x20, 9], [0, 0xc3, 3, 1, 0, 0x61, 0x20]] {
            #expect(streamed(DumpPayload.withChecksum(body + [6, 0]), step: 5) == .failure(.badData))
        }
        for body in [[1, 1, 1, 0x61], [0, 0xc0, 7], [0, 9, 0x61]] as [[UInt8]] {
            #expect(streamed(DumpPayload.withChecksum(body + [6, 0]), step: 5) == nil)
        }
    }

    @Test func `a frame makes the payload of a string that is sent in pieces`() throws {
        let text = (0..<20_003).map { UInt8($0 % 251) }
        var frame = StringPayloadFrame(length: text.count)
        for piece in [text[..<13], text[13...]] { frame.add(piece) }
        let payload = frame.head + text + frame.footer
        #expect(payload == DumpPayload(.string, [RedisElement(text)]).encoded() && payload.count == frame.byteCount)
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
