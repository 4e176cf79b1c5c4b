import KVObjectStore

/// Fuzzes the readers of a backup destination: S3's answers, addresses, credentials, keys and encrypted objects.
enum ObjectStoreTargets {
    static let all = [FuzzTarget(name: "object-store", seeds: seeds, run: read)]

    private static let keyText = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08\n"
    private static let key = try? EncryptionKey(file: Array(keyText.utf8), path: "key")
    private static let plain = Array("hello".utf8)

    /// Every reader gets every input.
    private static func read(_ input: UnsafeRawBufferPointer) {
        let bytes = Array(input)
        let text = String(decoding: bytes, as: UTF8.self)
        consume(S3Document(bytes))
        let echo = S3Document(Array(S3Document.element("Key", text).utf8))
        require(echo?.text == text, "a text changes when it is escaped and read")
        consume((S3Time.seconds(iso: text), S3Time.seconds(http: text)))
        consume(try? S3Credentials(file: bytes, path: "credentials", profile: nil))
        consume(try? EncryptionKey(file: bytes, path: "key"))
        consume(try? Destination(text))
        if let endpoint = try? Destination("s3://bucket", endpoint: text).endpoint {
            require((try? Destination("s3://bucket", endpoint: endpoint).endpoint) == endpoint, "an endpoint changes")
        }
        guard let key else { return }
        var unsealer = Unsealer("a", in: "fuzz", key: key)
        if let opened = try? unsealer.open(bytes, isLast: true) { require(opened == plain, "a forged object opens") }
    }

    private static func seeds() -> [[UInt8]] {
        let texts = [
            "<?xml version=\"1.0\"?><A x=\"y\"><B>&amp;&#x26;&#38;</B><C/></A>", "2013-05-24T01:02:03.000Z",
            "Fri, 24 May 2013 01:02:03 GMT", "[default]\naws_access_key_id = 'a' # b\nexport AWS_SECRET_ACCESS_KEY=c\n",
            "s3://bucket/a/b/", "file:///a%20b", "http://[::1]:9000/", keyText,
        ]
        var sealer = key.map { Sealer("a", key: $0, salt: Array(0..<32)) }
        return texts.map { Array($0.utf8) } + [(try? sealer?.seal(plain, isLast: true)) ?? []]
    }
}
