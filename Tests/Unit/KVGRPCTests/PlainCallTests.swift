import GRPCCore
import KVBase
import KVFakeService
import KVRequests
import NIOHPACK
import SwiftProtobuf
import Testing

@testable import KVGRPC

@Suite struct PlainCallTests {
    private static let head: HPACKHeaders = [
        ":method": "POST", ":scheme": "http", ":path": "/kv.v1.KV/Put", ":authority": "x",
        "content-type": "application/grpc",
        "te": "trailers", "user-agent": "grpc-python/1.60", "grpc-accept-encoding": "identity, deflate, gzip",
    ]

    private func read(_ change: (inout HPACKHeaders) -> Void = { _ in }) -> PlainCall? {
        var headers = Self.head
        change(&headers)
        return PlainCall(headers)
    }

    @Test func `a call as clients make it is plain, with credentials and a deadline too`() throws {
        #expect(read()?.method == .put)
        let call = try #require(
            read {
                $0.add(name: "authorization", value: "Bearer t")
                $0.add(name: "grpc-timeout", value: "5S")
            }
        )
        #expect(call.authorization == "Bearer t")
        #expect(call.timeout?.amount == .seconds(5))
    }

    @Test(
        arguments: [
            (":path", "/kv.v1.KV/Scan"), (":path", "/kv.v1.KV/Batch"), (":path", "/grpc.health.v1.Health/Check"),
            (":method", "GET"),
            ("content-type", "application/json"), ("content-type", "application/grpc+json"), ("te", "gzip"),
            ("grpc-encoding", "gzip"),
            ("kv-session", "1"), ("idempotency-key", "a"), ("kv-redirect", "true"), ("x-request-id", "7"),
            ("grpc-timeout", "-5S"),
            ("unheard-of", "x"),
        ]
    )
    func `what may change the answer makes it none`(name: String, value: String) {
        #expect(read { $0.replaceOrAdd(name: name, value: value) } == nil)
    }

    @Test func `without what the protocol asks for, or with a field said twice, it is none`() {
        for name in [":path", ":method", "content-type", "te"] { #expect(read { $0.remove(name: name) } == nil) }
        for name in ["authorization", "grpc-timeout"] {
            #expect(
                read {
                    $0.add(name: name, value: "1S")
                    $0.add(name: name, value: "1S")
                } == nil
            )
        }
    }

    @Test func `a call that ends without its message is told so`() async throws {
        try await GRPCHarness.run { grpc async throws in
            let outcome = await outcome {
                try await grpc.stream(.get) { (_: RPCWriter<Kv_V1_GetRequest>) in
                } receive: { (answers: RPCAsyncSequence<Kv_V1_GetResponse, any Error>) in
                    for try await _ in answers {}
                }
            }
            #expect(outcome.hasPrefix("invalidArgument the call ended without a request message"), "\(outcome)")
        }
    }

    /// A call's result as text, without the request id.
    private func outcome<Answer>(_ call: () async throws -> Answer) async -> String {
        do { return "\(try await call())" } catch let error as RPCError {
            let details = error.metadata[binaryValues: "grpc-status-details-bin"].map { $0.count }
            return "\(error.code) \(error.message) \(details)"
        } catch { return "\(error)" }
    }

    @Test(arguments: [nil] + ServiceError.Code.all)
    func `an answer is the one that gRPC's own server gives`(code: ServiceError.Code?) async throws {
        // Unknown metadata disables the fast path.
        let ways: [Metadata] = [[:], ["unheard-of": "x"]]
        let key = Kv_V1_PutRequest.with("k", "").key
        var outcomes: [[String]] = []
        for metadata in ways {
            let service = FakeService()
            service.fail(with: code.map { ServiceError($0, "50 % of \u{fc}", leader: NodeID(2)) })
            let found = Outcomes()
            try await GRPCHarness.run(service: service) { grpc async throws in
                for _ in 0..<2 {
                    await found.add(
                        outcome {
                            let answer: Kv_V1_GetResponse = try await grpc.call(
                                .get,
                                Kv_V1_GetRequest.with { $0.key = key },
                                metadata
                            )
                            return answer
                        }
                    )
                    await found.add(
                        outcome {
                            let answer: Kv_V1_PutResponse = try await grpc.call(
                                .put,
                                Kv_V1_PutRequest.with("k", "7"),
                                metadata
                            )
                            return answer
                        }
                    )
                    await found.add(
                        outcome {
                            var request = Kv_V1_IncrementRequest()
                            request.key = key
                            let answer: Kv_V1_IncrementResponse = try await grpc.call(.increment, request, metadata)
                            return answer
                        }
                    )
                }
                await found.add(
                    outcome {
                        var request = Kv_V1_DeleteRequest()
                        request.key = key
                        request.returnPrevious = true
                        let answer: Kv_V1_DeleteResponse = try await grpc.call(.delete, request, metadata)
                        return answer
                    }
                )
                // A request without a key is invalid.
                await found.add(
                    outcome {
                        let answer: Kv_V1_GetResponse = try await grpc.call(.get, Kv_V1_GetRequest(), metadata)
                        return answer
                    }
                )
            }
            outcomes.append(await found.all)
        }
        #expect(outcomes[0] == outcomes[1])
        #expect(outcomes[0].count == 8)
    }
}

private actor Outcomes {
    private(set) var all: [String] = []

    func add(_ outcome: String) { all.append(outcome) }
}
