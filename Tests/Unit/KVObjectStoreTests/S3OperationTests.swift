import Foundation
import KVObjectStore
import Testing

@Suite struct `operations on S3` {
    private let started = MockServer.Reply.xml(
        "<InitiateMultipartUploadResult><UploadId>u+1</UploadId></InitiateMultipartUploadResult>"
    )

    private func listing(_ keys: [String], token: String? = nil) -> MockServer.Reply {
        let contents = keys.map { "<Contents><Key>\($0)</Key><Size>1</Size></Contents>" }.joined()
        let next = token.map { "<NextContinuationToken>\($0)</NextContinuationToken>" } ?? ""
        return .xml("<ListBucketResult><IsTruncated>\(token != nil)</IsTruncated>\(next)\(contents)</ListBucketResult>")
    }

    @Test(arguments: ["mine", "theirs"]) func `recognize their own object after a lost answer`(
        found: String
    ) async throws {
        try await MockServer.run(.absent, .close, .error(412, "PreconditionFailed"), .answer(200, bytes(found))) {
            server in
            let isWritten = (try? await server.store().putIfAbsent("a", bytes("mine"))) != nil
            #expect(isWritten == (found == "mine"))
            #expect(server.requests.map { $0["if-none-match"] } == [nil, "*", "*", nil])
        }
    }

    @Test func `write once on a server without conditional writes`() async throws {
        try await MockServer.run(.absent, .error(501, "NotImplemented"), .stored) { server in
            let store = try await server.store()
            try await store.putIfAbsent("a", [1])
            await failure(.exists) { try await store.putIfAbsent("a", [2]) }
            #expect(server.requests.map(\.head.method) == [.GET, .PUT, .PUT, .GET])
            #expect(server.requests[2]["if-none-match"] == nil)
        }
    }

    @Test func `retry a part, and an error inside the answer 200`() async throws {
        try await MockServer.run(
            started,
            .error(500, "InternalError"),
            .stored,
            .answer(200, headers: ["etag": "\"2\""]),
            .xml("  <Error><Code>InternalError</Code></Error>"),
            .xml("  "),
            .xml("  <CompleteMultipartUploadResult/>")
        ) { server in
            try await server.store().upload("a", bytes("abcdef"), pieceSize: 3)
            #expect(server.requests[1...3].map(\.body) == ["abcd", "abcd", "ef"].map(bytes))
            #expect(
                server.lines[3...4] == [
                    "PUT /bucket/p/a?partNumber=2&uploadId=u%2B1", "POST /bucket/p/a?uploadId=u%2B1",
                ]
            )
            let parts = (1...2).map { "<Part><PartNumber>\($0)</PartNumber><ETag>\"\($0)\"</ETag></Part>" }.joined()
            #expect(server.requests.count == 7)
            #expect(server.requests.last?.body == bytes("<CompleteMultipartUpload>\(parts)</CompleteMultipartUpload>"))
        }
    }

    @Test(arguments: [true, false]) func `find out whether a lost completion took effect`(
        didComplete: Bool
    ) async throws {
        let object = MockServer.Reply.computed { requests in
            let name = "x-amz-meta-kv-upload"
            return .answer(206, [1], headers: [name: didComplete ? requests[0][name] ?? "" : "older"])
        }
        try await MockServer.run(started, .stored, .close, .error(404, "NoSuchUpload"), object) { server in
            let isWritten = (try? await server.store().upload("a", bytes("abcd"), pieceSize: 4)) != nil
            #expect(isWritten == didComplete)
        }
    }

    @Test func `abort an upload that fails or is cancelled`() async throws {
        try await MockServer.run(
            started,
            .error(507, "XMinioStorageFull"),
            .answer(204),
            started,
            .silence,
            .answer(204)
        ) {
            server in
            let store = try await server.store()
            await failure(.full) { try await store.upload("a", bytes("abcdef"), pieceSize: 9) }
            let task = Task { try await store.upload("b", bytes("abcdef"), pieceSize: 9) }
            while server.requests.count < 5 { try await Task.sleep(for: .milliseconds(5)) }
            task.cancel()
            await failure(.cancelled) { try await task.value }
            #expect(
                server.lines.filter { $0.hasPrefix("DELETE") }
                    == ["a", "b"].map { "DELETE /bucket/p/\($0)?uploadId=u%2B1" }
            )
        }
    }

    @Test func `abort only their own old uploads`() async throws {
        func page(_ uploads: [(key: String, year: Int)], _ more: String = "") -> MockServer.Reply {
            let entries = uploads.map {
                "<Upload><Key>\($0)</Key><UploadId>1</UploadId><Initiated>\($1)-01-01T00:00:00.000Z</Initiated></Upload>"
            }
            return .xml("<ListMultipartUploadsResult>\(more)\(entries.joined())</ListMultipartUploadsResult>")
        }
        let more =
            "<IsTruncated>true</IsTruncated><NextKeyMarker>k</NextKeyMarker><NextUploadIdMarker>1</NextUploadIdMarker>"
        try await MockServer.run(
            page([("p/new", 9000), ("p2/old", 2000)], more),
            page([("p/foreign", 2000), ("p/old", 2000)]),
            .answer(204)
        ) {
            server in
            let count = try await server.store().removeAbandonedUploads(olderThan: .seconds(60)) { $0 != "foreign" }
            #expect(count == 1)
            #expect(
                server.lines.dropFirst()
                    == [
                        "GET /bucket?key-marker=k&prefix=p%2F&upload-id-marker=1&uploads=",
                        "DELETE /bucket/p/old?uploadId=1",
                    ]
            )
        }
    }

    @Test(arguments: ["\"1\"", "\"2\""]) func `resume a download only from the same object`(tag: String) async throws {
        let whole = pattern(4 << 20)
        let rest = MockServer.Reply.computed { requests in
            let start = Int(requests.last?["range"]?.dropFirst(6).dropLast() ?? "") ?? 0
            let range = "bytes \(start)-\(whole.count - 1)/\(whole.count)"
            return .answer(206, Array(whole[start...]), headers: ["etag": tag, "content-range": range])
        }
        try await MockServer.run(.answer(200, whole, headers: ["etag": "\"1\""], cutAfter: 3 << 20), rest) { server in
            var received: [UInt8] = []
            func download() async throws {
                server.holdCuts()
                try await server.store().download("a") { piece in
                    received += piece
                    server.releaseCuts()
                }
            }
            if tag == "\"1\"" {
                try await download()
                let isSame = Data(received) == Data(whole)
                #expect(isSame)
            } else {
                await failure(.invalid, saying: "replaced") { try await download() }
            }
            #expect(server.requests.map { $0["if-match"] } == [nil, "\"1\""])
        }
    }

    @Test func `list through empty, foreign and truncated answers`() async throws {
        try await MockServer.run(
            listing([], token: "t/1"),
            listing(["p/", "p/not a name"], token: "t2"),
            listing(["p/a", "p/b"], token: "t3"),
            .xml("<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Key>p/c</Key>"),
            listing(["p/c"]),
            listing([], token: "same")
        ) { server in
            let store = try await server.store()
            let names = try await store.listAll(prefix: "").map(\.name)
            #expect(names == ["a", "b", "c"])
            #expect(server.lines[1] == "GET /bucket?continuation-token=t%2F1&list-type=2&max-keys=1000&prefix=p%2F")
            #expect(server.lines[4] == "GET /bucket?list-type=2&max-keys=1000&prefix=p%2F&start-after=p%2Fb")
            await failure(.invalid, saying: "does not advance") { _ = try await store.listAll(prefix: "") }
        }
    }

    @Test func `delete in batches, and report a key that stays`() async throws {
        try await MockServer.run(
            .xml("<DeleteResult/>"),
            .error(501, "NotImplemented"),
            .answer(204),
            .xml("<DeleteResult><Error><Key>p/b</Key><Code>AccessDenied</Code></Error></DeleteResult>"),
            .error(403, "AccessDenied")
        ) { server in
            let store = try await server.store()
            try await store.delete((0...1000).map(String.init))
            await failure(.refused, saying: "s3://bucket/p/b") { try await store.delete(["a", "b"]) }
            let batch = "POST /bucket?delete="
            #expect(server.lines == [batch, batch, "DELETE /bucket/p/1000", batch, "DELETE /bucket/p/b"])
        }
    }

    @Test func `recognize archived objects`() async throws {
        let contents = ["DEEP_ARCHIVE", "GLACIER", "GLACIER_IR", "STANDARD"].map {
            "<Contents><Key>p/\($0)</Key><Size>1</Size><StorageClass>\($0)</StorageClass></Contents>"
        }
        try await MockServer.run(
            .xml("<ListBucketResult><IsTruncated>false</IsTruncated>\(contents.joined())</ListBucketResult>"),
            .error(403, "InvalidObjectState")
        ) { server in
            let store = try await server.store()
            let listed = try await store.listAll(prefix: "")
            #expect(listed.map(\.isArchived) == [true, true, false, false])
            await failure(.unreadable, saying: "archive storage class") { try await store.checkReadable("GLACIER") }
            #expect(server.requests.last?["range"] == "bytes=0-0")
        }
    }
}
