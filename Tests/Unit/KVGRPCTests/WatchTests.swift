import Foundation
import GRPCCore
import KVBase
import KVFakeService
import KVRequests
import Testing

@testable import KVGRPC

@Suite(.timeLimit(.minutes(5))) struct WatchTests {
    private typealias Responses = RPCAsyncSequence<Kv_V1_WatchResponse, any Error>.AsyncIterator

    private func watch(
        _ grpc: GRPCHarness,
        _ change: (inout Kv_V1_WatchRequest) -> Void = { _ in },
        receive: @escaping @Sendable (inout Responses) async throws -> Void
    ) async throws {
        var request = Kv_V1_WatchRequest()
        change(&request)
        try await grpc.stream(.watchChanges) { [request] in
            try await $0.write(request)
        } receive: { (messages: RPCAsyncSequence<Kv_V1_WatchResponse, any Error>) in
            var responses = messages.makeAsyncIterator()
            try await receive(&responses)
        }
    }

    @Test func `a watch tells its position, then changes and progress, and ends with its call`() async throws {
        try await GRPCHarness.run { grpc in
            grpc.service.startChanges()
            try await watch(grpc, { $0.prefixes = [Data("a".utf8)] }) { responses in
                #expect(try await responses.next()?.position == FakeService.position(0))
                _ = try await grpc.put("ab", "")
                let set = try #require(try await responses.next())
                let event = try #require(set.events.first)
                #expect(event.kind == "set" && event.key == Data("ab".utf8) && event.hasValue && !event.removed)
                #expect(event.revision == 1 && event.timeMilliseconds == grpc.service.now)
                #expect(set.position == FakeService.position(1))
                _ = try await grpc.service.delete(Array("ab".utf8))
                let removal = try #require(try await responses.next()?.events.first)
                #expect(removal.kind == "del" && removal.removed && !removal.hasValue)
                try await grpc.service.untilWaitingQueryCount(is: 1)
                _ = try await grpc.put("other", "1")
                grpc.service.endWaits()
                let progress = try #require(try await responses.next())
                #expect(progress.events.isEmpty && progress.position == FakeService.position(3))
                try await grpc.service.untilWaitingQueryCount(is: 1)
            }
            try await grpc.service.untilWaitingQueryCount(is: 0)
        }
    }

    @Test func `only the last message of a page has the position`() async throws {
        var settings = GRPCSettings()
        settings.scanMessageBytes = 300
        try await GRPCHarness.run(settings: settings) { grpc in
            grpc.service.startChanges()
            for key in "abc".utf8 { grpc.service.tell(set: [key], to: [UInt8](repeating: 0, count: 100)) }
            try await watch(grpc, { $0.position = "oldest" }) { responses in
                let (first, last) = (try await responses.next(), try await responses.next())
                #expect(first?.events.count == 2 && first?.position == "" && first?.hasMore_p == true)
                #expect(last?.events.count == 1 && last?.position == FakeService.position(3))
            }
        }
    }

    @Test func `a compacted position gets the oldest one, and then an error`() async throws {
        try await GRPCHarness.run { grpc in
            grpc.service.startChanges()
            _ = try await grpc.put("a", "1")
            grpc.service.trimChanges()
            let ending = await failure {
                try await watch(grpc, { $0.position = FakeService.position(0) }) { responses in
                    #expect(try await responses.next()?.compacted.oldest == FakeService.position(1))
                    _ = try await responses.next()
                }
            }
            #expect(ending?.code == .outOfRange && ending?.reason == "COMPACTED")
        }
    }

    @Test(arguments: [("", UInt32(0), "CHANGES_OFF"), ("7", 0, "BAD_POSITION"), ("", 16, "BAD_REQUEST")])
    func `a watch that cannot start says why`(position: String, database: UInt32, reason: String) async throws {
        try await GRPCHarness.run { grpc in
            let ending = await failure {
                try await watch(grpc, { ($0.position, $0.databases) = (position, [database]) }) {
                    _ = try await $0.next()
                }
            }
            #expect(ending?.reason == reason)
        }
    }

    @Test func `a listener that stops ends its watches as unavailable`() async throws {
        try await GRPCHarness.run { grpc in
            grpc.service.startChanges()
            let ending = await failure {
                try await watch(grpc) { responses in
                    try await grpc.service.untilWaitingQueryCount(is: 1)
                    grpc.listener.stop()
                    while try await responses.next() != nil {}
                }
            }
            #expect(ending?.code == .unavailable && ending?.reason == "UNAVAILABLE")
        }
    }

    @Test(arguments: [0, 3])
    func `the first message of a listing has the position, even without rows`(count: Int) async throws {
        var settings = GRPCSettings()
        settings.scanPageLimit = 2
        try await GRPCHarness.run(settings: settings) { grpc in
            grpc.service.startChanges()
            for number in 0..<count { _ = try await grpc.put("k\(number)", "1") }
            try await grpc.stream(.scan) {
                try await $0.write(Kv_V1_ScanRequest())
            } receive: { (messages: RPCAsyncSequence<Kv_V1_ScanResponse, any Error>) in
                let positions = try await messages.reduce(into: [String]()) { $0.append($1.position) }
                #expect(positions == [FakeService.position(UInt64(count))] + (count == 0 ? [] : [""]))
            }
        }
    }

    @Test func `the store's Watch needs a login, unlike that of the health service`() {
        #expect(GRPCMethod.byPath["/kv.v1.KV/Watch"]?.isOpen == false)
        #expect(GRPCMethod.byPath["/grpc.health.v1.Health/Watch"]?.isOpen == true)
    }
}
