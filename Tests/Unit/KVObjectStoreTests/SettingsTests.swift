import Foundation
import Testing

@testable import KVObjectStore

/// Nothing here opens a store, so no request can be sent.
@Suite struct `the settings of a destination` {
    @Test(arguments: [
        ("/backups/", "/backups"), (" /a//b/./c/../d\r\n", "/a/b/d"), ("file:///a%20b/", "/a b"),
        ("FILE://localhost/a", "/a"),
        ("S3://bucket", "s3://bucket"), ("s3://bucket//Kv/a/\n", "s3://bucket/Kv/a"),
        ("x/y", FileManager.default.currentDirectoryPath + "/x/y"),
    ])
    func `have one spelling`(text: String, location: String) throws {
        let destination = try Destination(text)
        #expect(destination.location == location)
        #expect(try JSONDecoder().decode(Destination.self, from: JSONEncoder().encode(destination)) == destination)
    }

    @Test(arguments: [
        "", "/", "s3://", "s3:/bucket", "s3:///a", "s3://id:hush@bucket", "s3://bucket?key=hush", "s3://bucket/../a",
        "gs://a",
        "https://id:hush@example.test/a", "file://host/a", "s3://a b",
    ])
    func `refuse other locations without repeating a secret`(text: String) async {
        #expect(await !failure(.invalid) { _ = try Destination(text) }.contains("hush"))
    }

    @Test func `name an endpoint by scheme, host and port`() async throws {
        let urls = ["S3.Example.test", "https://a.test:443/", "http://a.test:443", "HTTP://[::1]:9000\n"]
        #expect(
            try urls.map { try S3Endpoint($0).url }
                == ["https://s3.example.test", "https://a.test", "http://a.test:443", "http://[::1]:9000"]
        )
        for url in ["", "ftp://a", "https://a/bucket", "https://u:p@a", "a:0", "a:99999", "[::1", "[a]", "http://"] {
            await failure(.invalid, saying: "HOST") { _ = try S3Endpoint(url) }
        }
        for host in ["169.254.0.1", "0xa9fe0001", "[fe80::1]", "[::ffff:169.254.0.1]"] {
            await failure(.invalid, saying: "link-local") { _ = try S3Endpoint(host) }
        }
        await failure(.invalid, saying: "S3 options") { _ = try Destination("bucket/a", endpoint: "a.test") }
        await failure(.invalid) { _ = try Destination("s3://bucket", region: "a.test/") }
    }

    @Test func `put the bucket into the host or the path`() async throws {
        func url(_ destination: Destination, _ environment: [String: String] = [:]) throws -> String {
            let address = try S3Address(destination, environment: environment)
            return address.host(in: address.region) + address.path(ofKey: "k")
        }
        #expect(try url(Destination("s3://abc")) == "abc.s3.us-east-1.amazonaws.com/k")
        #expect(
            try url(Destination("s3://a.c"), ["AWS_REGION": "cn-north-1"]) == "s3.cn-north-1.amazonaws.com.cn/a.c/k"
        )
        #expect(try url(Destination("s3://abc"), ["AWS_ENDPOINT_URL": "http://a.test:1"]) == "a.test:1/abc/k")
        #expect(try url(Destination("s3://abc", endpoint: "a.test", addressing: .virtual)) == "abc.a.test/k")
        await failure(.invalid) { _ = try url(Destination("s3://abc", endpoint: "127.0.0.1", addressing: .virtual)) }
    }

    @Test(arguments: [
        "[default]\naws_access_key_id = ID\naws_secret_access_key = a/b=\n[other]\naws_access_key_id = NO\n",
        "\u{feff}; note\r\n[profile only]\r\nAWS_Access_Key_ID=ID # ours\r\naws_secret_access_key=a/b=\r\n",
        "# note\nexport AWS_ACCESS_KEY_ID='ID'\nAWS_SECRET_ACCESS_KEY=\"a/b=\"\nAWS_SESSION_TOKEN=",
    ])
    func `read credentials as people write them`(text: String) throws {
        let credentials = try S3Credentials(file: bytes(text), path: "f", profile: nil)
        #expect([credentials.keyID, credentials.secret, credentials.sessionToken] == ["ID", "a/b=", nil])
        var shown = "\(credentials) \(String(reflecting: CredentialSource.fixed(credentials)))"
        dump(credentials, to: &shown)
        #expect(!shown.contains("a/b=") && !shown.contains("ID"))
    }

    @Test func `say which credential is missing`() async throws {
        let text = bytes("[a]\naws_access_key_id=hush\n[b]\naws_access_key_id=B\naws_secret_access_key=s\n")
        #expect(try S3Credentials(file: text, path: "f", profile: "b").keyID == "B")
        for (profile, hint) in [(nil, "[default]"), ("c", "[c]"), ("a", "AWS_SECRET_ACCESS_KEY")] {
            let message = await failure(.refused, saying: hint) {
                _ = try S3Credentials(file: text, path: "f", profile: profile)
            }
            #expect(!message.contains("hush"))
        }
        await failure(.refused, saying: "--s3-credentials") {
            _ = try await CredentialSource(Destination("s3://abc"), environment: [:])
        }
    }
}
