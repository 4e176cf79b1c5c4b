import KVAccess
import NIOHPACK
import Testing

@testable import KVGRPC

@Suite struct CallHeadersTests {
    private static let head: HPACKHeaders = [
        ":method": "POST", ":scheme": "http", ":path": "/kv.v1.KV/Put", ":authority": "x",
        "content-type": "application/grpc", "te": "trailers", "user-agent": "grpc-python/1.60",
        "grpc-accept-encoding": "identity, deflate, gzip",
    ]

    private func headers(adding fields: [(String, String)]) -> HPACKHeaders {
        var headers = Self.head
        for (name, value) in fields { headers.add(name: name, value: value) }
        return headers
    }

    @Test func `a proxy's headers need no further check`() {
        let fields = [("x-forwarded-for", "10.0.0.1"), ("traceparent", "00-1-2-01"), ("grpc-encoding", "identity")]
        let read = CallHeaders(headers(adding: fields))
        #expect(read.isSurelyValid && read.path == "/kv.v1.KV/Put")
    }

    @Test func `the first value of a repeated header counts`() throws {
        let fields = [
            ("authorization", "a", "b"), ("grpc-timeout", "5S", "1S"), ("x-request-id", "a", "b"),
            ("kv-redirect", "true", "false"), ("idempotency-key", "a", "b"),
        ]
        let read = CallHeaders(headers(adding: fields.flatMap { [($0.0, $0.1), ($0.0, $0.2)] }))
        #expect(read.authorization == "a" && read.requestID == "a" && read.timeout?.amount == .seconds(5))
        #expect(try read.redirects)
        #expect(try read.safety == RetrySafety(session: nil, sequence: nil, token: "a"))
    }

    @Test func `an invalid request id is ignored`() {
        #expect(CallHeaders(headers(adding: [("x-request-id", "a b"), ("x-request-id", "c")])).requestID == nil)
    }

    @Test(arguments: [
        (":method", "GET"), ("content-type", "application/json"), ("grpc-encoding", "gzip"), ("grpc-timeout", "-5S"),
    ])
    func `headers that must be refused are always checked`(name: String, value: String) {
        var headers = Self.head
        headers.replaceOrAdd(name: name, value: value)
        #expect(HPACKHeaders.refusal(of: headers) != nil)
        #expect(!CallHeaders(headers).isSurelyValid)
    }

    @Test(arguments: [":method", "content-type"])
    func `a call without a required header is checked`(name: String) {
        var headers = Self.head
        headers.remove(name: name)
        #expect(!CallHeaders(headers).isSurelyValid)
    }
}
