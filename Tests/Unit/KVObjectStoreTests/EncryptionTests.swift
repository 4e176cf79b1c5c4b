import KVDigest
import KVFakeObjectStore
import Testing

@testable import KVObjectStore

@Suite struct `encrypted objects` {
    private static let hex = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"
    private let base = MemoryStore(pieceSize: 9_973)
    private let store: EncryptedStore

    init() throws { store = EncryptedStore(base, key: try key()) }

    /// The expected bytes come from Python's cryptography package, following docs/formats/encryption.md.
    @Test func `have the documented format`() async throws {
        let hello =
            "4b565345414c454401000000bd0a86b03f3c895b000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"
            + "fbf57a2b28137b29a2eec3e14675ceeedddf028fc00eb45113"
        base.objects["log/1"] = [UInt8](hexText: hello)
        #expect(try await store.get("log/1") == bytes("hello"))
        var sealer = Sealer("log/1", key: try key(), salt: Array(0..<32))
        let sealed = try sealer.seal([UInt8](repeating: 7, count: 140_000), isLast: true)
        #expect(Digest.sha256(sealed).hexText == "dedafe2b228d10f358847e3d0f905b0ce3b788b59deb01183a5ed69fc0dad647")
    }

    @Test(arguments: [0, 1, 65_535, 65_536, 65_537, 131_072]) func `keep their bytes and sizes`(size: Int) async throws
    {
        try await store.upload("a", pattern(size), pieceSize: 30_011)
        #expect(try await store.get("a") == pattern(size))
        #expect(try await store.listAll(prefix: "").map(\.size) == [UInt64(size)])
        let first = base.objects["a"]
        try await store.put("a", pattern(size))
        #expect(base.objects["a"]?.suffix(16) != first?.suffix(16))
    }

    @Test func `are damaged by any flipped bit and any truncation`() async throws {
        try await store.put("a", bytes("hello"))
        let good = try #require(base.objects["a"])
        for place in good.indices {
            base.objects["a"] = good
            base.objects["a"]?[place] ^= 1 << (place % 8)
            await failure(.damaged) { _ = try await store.get("a") }
            base.objects["a"] = Array(good.prefix(place))
            await failure(.damaged) { _ = try await store.get("a") }
        }
    }

    @Test func `are damaged if chunks are dropped, swapped or added, or the object is renamed`() async throws {
        try await store.put("a", pattern(2 << 16))
        let good = try #require(base.objects["a"])
        let (header, first, second, last) = (good[..<56], good[56..<65_608], good[65_608..<131_160], good[131_160...])
        for parts in [[first, second], [first, last], [second, first, last], [first, second, last, last]] {
            base.objects["a"] = Array(header) + parts.flatMap { $0 }
            await failure(.damaged) { _ = try await store.get("a") }
        }
        base.objects["b"] = good
        await failure(.damaged, saying: "renamed") { _ = try await store.get("b") }
    }

    @Test func `tell a wrong, a missing and a needless key apart`() async throws {
        let base = MemoryStore(pieceSize: 3)
        let (sealed, plain) = (EncryptedStore(base, key: try key()), EncryptedStore(base, key: nil))
        try await sealed.put("sealed", [1])
        await failure(.wrongKey, saying: "with key bd0a86b03f3c895b") {
            _ = try await EncryptedStore(base, key: key("other")).get("sealed")
        }
        await failure(.missingKey) { _ = try await plain.get("sealed") }
        for size in [2, 100] {
            try await plain.put("plain", pattern(size))
            #expect(try await plain.get("plain") == pattern(size))
            await failure(.wrongKey, saying: "not encrypted") { _ = try await sealed.get("plain") }
        }
    }

    @Test func `accept key files as people make them`() throws {
        let (hex, raw) = (Self.hex, Digest.sha256(bytes("test")))
        let texts = [
            hex, hex + "\n", "\u{feff}\(hex.uppercased())\r\n", "\(hex.prefix(60))\n\(hex.suffix(4))\n",
            "n4bQgYhMfWWaL+qgxVrQFaO/TxsrC4Is0V1sFbDwCgg=\n", "n4bQgYhMfWWaL-qgxVrQFaO_TxsrC4Is0V1sFbDwCgg=",
        ]
        let windows: [UInt8] = [0xff, 0xfe] + bytes(hex + "\r\n").flatMap { byte -> [UInt8] in [byte, 0] }
        for file in texts.map(bytes) + [raw, raw + [10], windows] {
            #expect(try EncryptionKey(file: file, path: "k").description == "key bd0a86b03f3c895b")
        }
        // A binary key may end with a line feed of its own.
        _ = try EncryptionKey(file: raw.dropLast() + [10], path: "k")
    }

    @Test(arguments: [
        "", "\n", "hunter2", "correct horse battery staple 123", String(hex.prefix(32)), String(hex.dropLast()),
        hex + hex,
        String(repeating: "0", count: 64), [UInt8](0..<32).hexText, bytes("The quick brown fox jumps over a").hexText,
    ])
    func `refuse a weak key without repeating it`(text: String) async {
        let message = await failure(.invalid, saying: "openssl rand") {
            _ = try EncryptionKey(file: bytes(text), path: "k")
        }
        #expect(text.count < 2 || !message.contains(text))
    }
}
