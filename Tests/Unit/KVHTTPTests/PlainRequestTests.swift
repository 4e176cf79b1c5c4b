import HTTPTypes
import KVListening
import KVRequests
import NIOHTTP1
import Testing

@testable import KVHTTP

@Suite struct PlainRequestTests {
    private func read(
        _ method: HTTPMethod,
        _ target: String,
        _ headers: [(String, String)] = [],
        version: HTTPVersion = .http1_1
    ) -> PlainRequest? {
        let fields = HTTPHeaders([("HOST", "x")] + headers)
        let head = HTTPRequestHead(version: version, method: method, uri: target, headers: fields)
        return PlainRequest(head, RequestLimits(keyBytesMax: 10, valueBytesMax: 100))
    }

    @Test func `a plain request is one, whatever clients say of themselves`() throws {
        let request = try #require(
            read(
                .GET,
                "/v1/kv/a/b%2fc+",
                [
                    ("User-Agent", "curl"), ("accept", "*/*"), ("Connection", "Keep-Alive"),
                    ("X-Request-Id", "7"), ("Authorization", "Bearer t"),
                ]
            )
        )
        #expect(request.operation == .get)
        #expect(request.key == Array("a/b/c+".utf8))
        #expect(request.requestID == "7")
        #expect(request.authorization == "Bearer t")
        #expect(read(.PUT, "/v1/kv/a", [("Content-Length", "100")])?.operation == .put)
        #expect(read(.DELETE, "/v1/kv/a", [("Content-Length", "0")])?.operation == .delete)
    }

    @Test(arguments: [
        "X-Forwarded-For", "Forwarded", "Via", "traceparent", "Range", "Content-Type", "Cookie", "ho\u{0}t",
        "X-A-Name-That-Is-Longer-Than-Any-Listed-One",
    ])
    func `a header that cannot change the answer keeps a request plain`(name: String) {
        #expect(read(.GET, "/v1/kv/a", [(name, "x"), (name, "y")]) != nil)
    }

    @Test(arguments: RequestHeader.allCases)
    func `a listed header is found in upper and lower case`(header: RequestHeader) {
        #expect(RequestHeader(name: header.rawValue) == header)
        #expect(RequestHeader(name: header.rawValue.uppercased()) == header)
    }

    @Test func `a browser's request takes the normal path, which checks its host`() {
        #expect(read(.GET, "/v1/kv/a", [("User-Agent", browserAgent)]) == nil)
    }

    @Test func `an offer of HTTP/2, as Java's client makes it with each request, changes nothing`() {
        let offer = [
            ("Connection", "Upgrade, HTTP2-Settings"), ("HTTP2-Settings", "AAEAAEAAAAIAAAAB"), ("Upgrade", "h2c"),
        ]
        #expect(read(.PUT, "/v1/kv/a", offer + [("Content-Length", "1")])?.operation == .put)
    }

    @Test(arguments: [
        "/v1/kv/", "/v1/kv", "/v1/kva", "/", "v1/kv/a", "http://x/v1/kv/a", "/v1/kv/a?consistency=stale", "/v1/kv/a?",
        "/v1/kv/a#b",
        "/v1/kv/a%", "/v1/kv/%zz", "/v1/kv/a b", "/v1/kv/\u{fc}", "/v1/kv/12345678901",
    ])
    func `a target with more or less than a key is none`(target: String) { #expect(read(.GET, target) == nil) }

    @Test(
        arguments: [
            ("If-None-Match", "*"), ("If-Match", "\"1\""), ("Kv-Session", "1"), ("Idempotency-Key", "a"),
            ("Kv-Redirect", "true"),
            ("Origin", "http://a"), ("Expect", "100-continue"), ("Transfer-Encoding", "chunked"),
            ("Connection", "close"), ("Upgrade", "websocket"), ("Content-Range", "bytes 0-1/2"),
            ("Connection", "keep-alive, x"), ("Content-Length", "101"), ("Content-Length", "x"),
            ("Content-Length", "-1"),
            ("X-Request-Id", "a b"), ("Proxy-Connection", "close"), ("Host", "y"),
        ]
    )
    func `a header that may change the answer makes it none`(name: String, value: String) {
        let length = name == "Content-Length" ? [] : [("Content-Length", "1")]
        #expect(read(.PUT, "/v1/kv/a", length) != nil || length.isEmpty)
        #expect(read(.PUT, "/v1/kv/a", length + [(name, value)]) == nil)
    }

    @Test func `other methods and versions, bodies where none belongs, and fields said twice make it none`() {
        for method in [HTTPMethod.HEAD, .POST, .OPTIONS, .PATCH] { #expect(read(method, "/v1/kv/a") == nil) }
        #expect(read(.GET, "/v1/kv/a", version: .http1_0) == nil)
        #expect(read(.PUT, "/v1/kv/a") == nil)
        #expect(read(.GET, "/v1/kv/a", [("Content-Length", "1")]) == nil)
        #expect(read(.GET, "/v1/kv/a", [("Authorization", "a"), ("Authorization", "b")]) == nil)
        #expect(read(.GET, "/v1/kv/a", [("X-Request-Id", "a"), ("X-Request-Id", "b")]) == nil)
    }

    @Test func `a date is written as HTTP does`() {
        #expect(httpDate(784_111_777) == "Sun, 06 Nov 1994 08:49:37 GMT")
        #expect(httpDate(951_782_400) == "Tue, 29 Feb 2000 00:00:00 GMT")
    }
}
