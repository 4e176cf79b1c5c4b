import KVDigest
import Testing

/// The expected values are those of FIPS 180 and RFC 4231.
struct DigestTests {
    private func hex(_ bytes: [UInt8]) -> String { bytes.map { String(256 + Int($0), radix: 16).dropFirst() }.joined() }

    @Test func `SHA-1 gives the published values`() {
        #expect(hex(Digest.sha1([])) == "da39a3ee5e6b4b0d3255bfef95601890afd80709")
        #expect(hex(Digest.sha1(Array("abc".utf8))) == "a9993e364706816aba3e25717850c26c9cd0d89d")
    }

    @Test func `SHA-256 gives the published values`() {
        #expect(hex(Digest.sha256([])) == "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855")
        let digest = Digest.sha256(Array(repeating: UInt8(ascii: "a"), count: 1_000_000))
        #expect(hex(digest) == "cdc76e5c9914fb9281a1c7e284d73e67f1809a48a497200e046d39ccc7112cd0")
    }

    @Test func `SHA-256 in uneven pieces gives the published value`() {
        var stream = SHA256Stream()
        for count in [1, 0, 63, 65, 999_871] { stream.add(Array(repeating: UInt8(ascii: "a"), count: count)) }
        #expect(hex(stream.finish()) == "cdc76e5c9914fb9281a1c7e284d73e67f1809a48a497200e046d39ccc7112cd0")
    }

    @Test func `HMAC pads a short key`() {
        let code = Digest.hmac(Array("what do ya want for nothing?".utf8), key: Array("Jefe".utf8))
        #expect(hex(code) == "5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843")
    }

    @Test func `HMAC hashes a key that is longer than a block`() {
        let message = Array("Test Using Larger Than Block-Size Key - Hash Key First".utf8)
        let code = Digest.hmac(message, key: Array(repeating: 0xaa, count: 131))
        #expect(hex(code) == "60e431591ee0b67f0d8a26aacbf5b77f8e0bc6213728c5140546040f0ee37f54")
    }
}
