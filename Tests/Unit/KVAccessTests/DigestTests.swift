import KVAccess
import Testing

/// These digests are stored, so they must never change.
///
/// The expected values come from Python's `hashlib`.
@Suite struct DigestTests {
    private func hexadecimal(_ bytes: [UInt8]) -> String {
        bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }

    @Test func `a token is stored as the SHA-256 of its secret`() {
        let digest = AccessToken(id: 1, secret: Array(0..<32)).digest
        #expect(hexadecimal(digest) == "630dcd2966c4336691125448bbb25b4ff412a49c732db2c8abc1b8581bd710dd")
    }

    @Test func `idempotency keys and sessions are hashed with their user's name`() {
        let key = Ownership.token(Array("order-1".utf8), of: "app")
        #expect(hexadecimal(key) == "2463bf4d14fa08ca34d6b3185a667d6f7d2efbb5ac2d5dd398c76d2c6452fda9")
        #expect(Ownership.session(7, of: "app") == 4_876_253_762_039_568_932)
    }

    @Test func `secrets are equal only if all bytes are`() {
        #expect(isEqualInConstantTime([1, 2], [1, 2]))
        #expect(!isEqualInConstantTime([1, 2], [1, 3]))
        #expect(!isEqualInConstantTime([1, 2], [1]))
    }
}
