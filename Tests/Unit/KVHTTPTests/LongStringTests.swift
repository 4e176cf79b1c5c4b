import HTTPTypes
import KVBase
import KVFakeService
import KVRequests
import KVService
import Testing

@testable import KVHTTP

/// With pages of 16 bytes, a string of over 8 KiB moves in parts.
private let limits = RequestLimits(valueBytesMax: 50_000, pageSize: StringPageSize(shift: 4) ?? .standard)
/// 23,890 bytes, in which a missing or repeated part shows.
private let long = (0..<5_000).map { "\($0)," }.joined()

private func makeService() -> FakeService { FakeService(limits: limits) }

/// A service with `long` in the key a, and "short" in b.
private func makeServiceWithStrings() async -> FakeService {
    let service = makeService()
    var batch = RequestBatch()
    batch.strings = service.stringPolicy
    for (tag, (key, value)) in [("a", long), ("b", "short")].enumerated() {
        Array(key.utf8).withUnsafeBytes { key in
            Array(value.utf8).withUnsafeBytes { batch.put(key, $0, tag: UInt64(tag)) }
        }
    }
    _ = await service.replies(to: batch)
    return service
}

private func run(_ body: @escaping @Sendable (HTTPHarness) async throws -> Void) async throws {
    try await HTTPHarness.run(limits: limits, body)
}

@Suite(.timeLimit(.minutes(5))) struct LongStringTests {
    @Test(arguments: [[:], [.transferEncoding: "chunked"]] as [HTTPFields])
    func `a long string is written and read in parts`(headers: HTTPFields) async throws {
        try await run { http in
            let written = try await http.send(.put, "/v1/kv/a?ttl=1s", headers, body: long)
            #expect(written.status == 200)
            // A part of an upload has 512 bytes, and a part of a download 1,024.
            #expect(http.service.counts.requests >= 47 + 1)
            let read = try await http.send(.get, "/v1/kv/a")
            #expect(http.service.counts.requests >= 47 + 1 + 1 + 24)
            #expect(read.body == long && read.headers[.contentLength] == "23890")
            #expect(read.headers[.eTag] == written.headers[.eTag])
            #expect(read.headers[.expiresAt] == String(http.service.now + 1_000))
            let known = try await http.send(.get, "/v1/kv/a", [.ifNoneMatch: #require(written.headers[.eTag])])
            #expect(known.status == 304)
        }
    }

    @Test(arguments: ["short", long]) func `a body is appended if its condition holds`(suffix: String) async throws {
        try await run { http in
            let first = try #require(try await http.send(.post, "/v1/kv/a/append", body: "x").headers[.eTag])
            let appended = try await http.send(.post, "/v1/kv/a/append", [.ifMatch: first], body: suffix)
            #expect(appended.body.hasPrefix(#"{"length":\#(suffix.count + 1),"version":"#))
            let refused = try await http.send(.post, "/v1/kv/a/append", [.ifMatch: first], body: suffix)
            #expect(refused.status == 412 && refused.headers[.eTag] == appended.headers[.eTag])
            #expect(try await http.send(.put, "/v1/kv/a", [.ifNoneMatch: "*"], body: suffix).status == 412)
            #expect(http.service.value("a") == Array(("x" + suffix).utf8))
        }
    }

    @Test(arguments: [[:], [.transferEncoding: "chunked"]] as [HTTPFields])
    func `a string over the limit is refused with that limit`(headers: HTTPFields) async throws {
        try await run { http in
            let answer = try await http.send(.put, "/v1/kv/a", headers, body: long + long + long)
            #expect(answer.status == 413 && answer.body.contains("limit of 50000 bytes (limits.value_bytes)"))
            #expect(http.service.value("a") == nil)
        }
    }

    @Test func `a full disk ends an upload`() async throws {
        try await run { http in
            http.service.fail(with: ServiceError(.diskFull, "for the test"))
            let answer = try await http.send(.put, "/v1/kv/a", body: long)
            #expect(answer.status == 507 && answer.headers[.connection] == "close")
        }
    }

    @Test func `a client that disconnects within a long string leaves nothing`() async throws {
        let (_, service) = try await SocketTests().exchange(
            "PUT /v1/kv/a HTTP/1.1\r\nHost: x\r\nContent-Length: 40000\r\n\r\n" + long,
            ends: true,
            service: makeService()
        )
        #expect(service.value("a") == nil && service.counts.requests > 0)
        while service.uploadCount > 0 { try await Task.sleep(for: .milliseconds(5)) }
    }

    @Test func `a string that is lost while it is sent ends the connection before its length`() async throws {
        let service = await makeServiceWithStrings()
        service.hold()
        async let exchange = SocketTests().exchange("GET /v1/kv/a HTTP/1.1\r\nHost: x\r\n\r\n", service: service)
        while service.counts.requests < 3 { try await Task.sleep(for: .milliseconds(5)) }
        service.release(keepHolding: true)
        while service.counts.requests < 4 { try await Task.sleep(for: .milliseconds(5)) }
        service.fail(with: ServiceError(.corruption, "for the test"))
        service.release()
        let text = try await exchange.text
        #expect(text.contains("23890\r\n") && text.utf8.count < 23_890)
    }

    @Test func `the fast path hands over a long string without reading it again, and keeps the order`() async throws {
        let service = await makeServiceWithStrings()
        let (text, _) = try await SocketTests().exchange(
            "GET /v1/kv/a HTTP/1.1\r\nHost: x\r\n\r\nGET /v1/kv/b HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n",
            service: service
        )
        let bodies = text.split(separator: "HTTP/1.1 200 OK\r\n").map { $0.split(separator: "\r\n\r\n").last }
        #expect(bodies == [long[...], "short"])
        // Two writes, two reads, and 24 parts.
        #expect(service.counts.requests == 28)
    }

    @Test func `an event gives the length of a string that it leaves out`() async throws {
        try await run { http in
            var event = ChangeEvent(shard: ShardID(0), revision: 0, key: [97], kind: .set, type: .string, time: 5)
            event.omittedValueBytes = 20_000_000
            http.service.startChanges()
            http.service.tell(event)
            let page = try await http.send(.get, "/v1/changes/page?from=oldest").body
            #expect(page.contains(#""type":"string","omittedValueBytes":20000000,"revision""#))
        }
    }
}
