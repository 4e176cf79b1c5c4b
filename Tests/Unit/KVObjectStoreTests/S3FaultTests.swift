import Foundation
import KVObjectStore
import NIOSSL
import Testing

@Suite struct `requests to S3` {
    @Test func `are retried after transient failures, but not without end`() async throws {
        try await MockServer.run(.error(503, "SlowDown"), .close, .stored, .error(400, "RequestTimeout")) { server in
            let store = try await server.store()
            try await store.put("a@1", bytes("hello"))
            #expect(server.lines == Array(repeating: "PUT /bucket/p/a%401", count: 3))
            #expect(
                server.requests.allSatisfy {
                    $0.body == bytes("hello") && $0["content-md5"] == "XUFAKrxLKna5cZ2REBfFkg=="
                }
            )
            await failure(.unavailable, saying: "s3://bucket/p/b") { try await store.put("b", []) }
            #expect(server.requests.count == 6)
        }
    }

    @Test(arguments: [
        (403, "InvalidAccessKeyId", ObjectStoreError.Kind.refused), (400, "ExpiredToken", .refused),
        (404, "NoSuchBucket", .missingBucket), (507, "XMinioStorageFull", .full), (403, "QuotaExceeded", .full),
        (404, "", .invalid), (307, "TemporaryRedirect", .invalid),
    ])
    func `fail immediately if a retry cannot help`(status: Int, code: String, kind: ObjectStoreError.Kind) async throws
    {
        let echo = "<Message>THEKEYID\nthesecret</Message>"
        try await MockServer.run(.error(status, code, echo, headers: ["location": "/elsewhere"])) { server in
            await failure(kind, saying: "(hidden) (hidden); ") { _ = try await server.store().getIfPresent("a") }
            #expect(server.requests.count == 1)
        }
    }

    @Test func `do not take any web server for S3`() async throws {
        try await MockServer.run(.answer(200, bytes("<html>hello</html>"))) { server in
            await failure(.invalid, saying: "--s3-endpoint") { try await server.store().prepare() }
            await failure(.invalid, saying: "ETag") { try await server.store().put("a", [1]) }
        }
    }

    @Test(arguments: [MockServer.Reply.silence, .trickle]) func `give up on a slow server`(
        reply: MockServer.Reply
    ) async throws {
        var limits = MockServer.limits
        (limits.idleTimeout, limits.bytesPerSecondMin, limits.attemptsMax) = (.milliseconds(200), 1 << 30, 1)
        try await MockServer.run(reply) { server in
            let store = try await server.store(limits: limits)
            await failure(.unavailable) { _ = try await store.get("a") }
            await failure(.unavailable) { try await store.prepare() }
        }
    }

    @Test func `end when their task is cancelled`() async throws {
        try await MockServer.run(.trickle) { server in
            let store = try await server.store()
            let task = Task { try await store.get("a") }
            while server.requests.isEmpty { try await Task.sleep(for: .milliseconds(5)) }
            task.cancel()
            await failure(.cancelled) { _ = try await task.value }
        }
    }

    @Test func `learn the region and the server's clock`() async throws {
        try await MockServer.run(
            .error(400, "AuthorizationHeaderMalformed", "<Region>eu-west-1</Region>"),
            .error(403, "RequestTimeTooSkewed", headers: ["date": "Fri, 24 May 2013 00:00:00 GMT"]),
            .stored,
            .error(301, "PermanentRedirect", headers: ["x-amz-bucket-region": "eu-west-2"])
        ) { server in
            let store = try await server.store()
            try await store.put("a", [])
            await failure(.invalid, saying: "eu-west-2") { try await store.put("a", []) }
            let scopes = server.requests.dropFirst(2).map { $0["authorization"]?.split(separator: "/")[1...2] }
            #expect(scopes == [["20130524", "eu-west-1"], ["20130524", "eu-west-1"], ["20130524", "eu-west-2"]])
        }
    }

    @Test func `use rotated credentials and their session token`() async throws {
        let scratch = try Scratch()
        let path = try scratch.write("c", "AWS_ACCESS_KEY_ID=OLD\nAWS_SECRET_ACCESS_KEY=1")
        try await MockServer.run(.stored) { server in
            let store = try await Destination(
                "s3://bucket",
                endpoint: "http://\(server.authority)",
                credentialsFile: path
            )
            .open(environment: MockServer.environment, limits: MockServer.limits)
            try await store.put("a", [])
            try scratch.write("c", "AWS_ACCESS_KEY_ID=NEW\nAWS_SECRET_ACCESS_KEY=2\nAWS_SESSION_TOKEN=token")
            try await store.put("a", [])
            let sent = server.requests.map { $0["authorization"] ?? "" }
            #expect(sent[0].contains("=OLD/") && sent[1].contains("=NEW/") && sent[1].contains(";x-amz-security-token"))
            #expect(server.requests.map { $0["x-amz-security-token"] } == [nil, "token"])
        }
    }

    @Test(.enabled(if: FileManager.default.isExecutableFile(atPath: "/usr/bin/openssl"), "openssl is not installed"))
    func `verify the server's certificate`() async throws {
        let scratch = try Scratch()
        let (certificate, key) = (scratch.path + "/c.pem", scratch.path + "/k.pem")
        let process = Process()
        process.executableURL = URL(filePath: "/usr/bin/openssl")
        process.standardError = FileHandle.nullDevice
        process.arguments = [
            "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=s3",
            "-addext", "subjectAltName=DNS:localhost", "-out", certificate, "-keyout", key,
        ]
        try #require(await finish(process) == 0)
        let configuration = try TLSConfiguration.makeServerConfiguration(
            certificateChain: NIOSSLCertificate.fromPEMFile(certificate).map { .certificate($0) },
            privateKey: .privateKey(NIOSSLPrivateKey(file: key, format: .pem))
        )
        func put(_ authority: String, ca: String?) async throws {
            try await Destination("s3://bucket", endpoint: authority, caFile: ca)
                .open(environment: MockServer.environment, limits: MockServer.limits).put("a", [1])
        }
        try await MockServer.run(.stored, tls: NIOSSLContext(configuration: configuration)) { server in
            let named = server.authority.replacing("127.0.0.1", with: "localhost")
            await failure(.invalid, saying: "--s3-ca") { try await put(named, ca: nil) }
            await failure(.invalid, saying: "another host") { try await put(server.authority, ca: certificate) }
            await failure(.invalid, saying: "PEM") { try await put(named, ca: key) }
            #expect(server.requests.isEmpty)
            try await put(named, ca: certificate)
        }
        try await MockServer.run(.stored) { server in
            await failure(.invalid, saying: "http://") { try await put(server.authority, ca: certificate) }
        }
        withExtendedLifetime(scratch) {}
    }
}
