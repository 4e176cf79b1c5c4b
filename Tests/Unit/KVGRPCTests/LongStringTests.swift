import Foundation
import GRPCCore
import KVBase
import KVFakeService
import KVRequests
import KVService
import Synchronization
import Testing

@testable import KVGRPC

/// 23,890 bytes, in which a missing or repeated part shows.
private let long = (0..<5_000).map { "\($0)," }.joined()

/// With pages of 16 bytes, a string of over 8 KiB is read in parts.
private func makeService() -> FakeService {
    FakeService(limits: RequestLimits(pageSize: StringPageSize(shift: 4) ?? .standard))
}

@Suite(.timeLimit(.minutes(5))) struct LongStringTests {
    @Test func `a string that is stored and read in parts arrives whole`() async throws {
        try await GRPCHarness.run(service: makeService()) { grpc in
            let written = try await grpc.put("a", long)
            let read = try await grpc.get("a")
            #expect(read.found && read.value == Data(long.utf8))
            #expect(read.length == 23_890 && read.version == written.version)
            // One write in 47 parts, and one read in 24.
            #expect(grpc.service.counts.requests >= 48 + 25)
            #expect(grpc.service.uploadCount == 0)
        }
    }

    @Test func `a pipeline reads more long strings than are assembled at a time`() async throws {
        try await GRPCHarness.run(service: makeService()) { grpc in
            _ = try await grpc.put("a", long)
            let count = 3 * WholeValues.runningMax
            let values = Mutex<[UInt64: Data]>([:])
            try await grpc.stream(.pipeline) { (writer: RPCWriter<Kv_V1_PipelineRequest>) in
                var message = Kv_V1_PipelineRequest()
                message.calls = (0..<count).map { id in .with { ($0.id, $0.get.key) = (UInt64(id), Data("a".utf8)) } }
                try await writer.write(message)
            } receive: { (messages: RPCAsyncSequence<Kv_V1_PipelineResponse, any Error>) in
                for try await message in messages {
                    for answer in message.answers { values.withLock { $0[answer.id] = answer.get.value } }
                }
            }
            #expect(values.withLock { Array($0.values) } == Array(repeating: Data(long.utf8), count: count))
        }
    }

    @Test func `a string of over 16 MiB is refused before any part of it is read`() throws {
        let service = makeService()
        let result = Mutex<Result<OwnedReply, ServiceError>?>(nil)
        let sink = GatheringSink(count: 1) { results in result.withLock { $0 = results[0] } }
        OwnedReply(.opened, value: OpenedString(key: [97], range: 0..<16_777_217).encoded).lend {
            WholeValues().fetch($0, .get(.linearizable), from: service, to: sink, tag: 0)
        }
        let text =
            "the value has 16777217 bytes, but gRPC carries at most 16777216; "
            + "use HTTP or the Redis protocol for a longer string"
        #expect(result.withLock { $0 } == .failure(ServiceError(.tooLarge, text)))
        #expect(service.counts.requests == 0)
    }

    @Test func `a value of over 16 MiB is refused with the protocols that carry it`() {
        let reader = RequestReader(limits: RequestLimits())
        #expect(throws: Never.self) { try reader.check(value: Data(count: 16 << 20)) }
        #expect(throws: GRPCFailure(.tooLongForGRPC(16_777_217))) { try reader.check(value: Data(count: 16_777_217)) }
    }
}
