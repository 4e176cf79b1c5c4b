import Foundation
import GRPCCore
import KVFakeService
import KVRequests
import Synchronization
import Testing

@testable import KVGRPC

private typealias Call = Kv_V1_PipelineRequest.Call
private typealias Answers = RPCAsyncSequence<Kv_V1_PipelineResponse, any Error>

@Suite(.timeLimit(.minutes(5))) struct PipelineTests {
    private static func put(_ id: UInt64, _ key: String, _ value: String = "v") -> Call {
        var call = Call()
        call.id = id
        call.put = .with(key, value)
        return call
    }

    private static func message(_ calls: [Call]) -> Kv_V1_PipelineRequest {
        var message = Kv_V1_PipelineRequest()
        message.calls = calls
        return message
    }

    /// Sends all calls in messages of `size` and returns the answers in the order in which they came.
    private func run(
        _ grpc: GRPCHarness,
        _ calls: [Call],
        size: Int = 10
    ) async throws -> [Kv_V1_PipelineResponse.Answer] {
        let found = Mutex<[Kv_V1_PipelineResponse.Answer]>([])
        try await grpc.stream(.pipeline) { writer in
            var rest = calls[...]
            while !rest.isEmpty {
                try await writer.write(Self.message(Array(rest.prefix(size))))
                rest = rest.dropFirst(size)
            }
        } receive: { (messages: Answers) in
            for try await message in messages { found.withLock { $0 += message.answers } }
        }
        return found.withLock { $0 }
    }

    @Test func `slow calls are reported with their keys`() async throws {
        var settings = GRPCSettings()
        settings.slowNanoseconds = 1
        try await GRPCHarness.run(settings: settings) { grpc in
            _ = try await grpc.put("a", "v")
            _ = try await run(grpc, [Self.put(1, "b"), Self.put(2, "c")])
            #expect(
                grpc.service.takeSlow() == ["Put|a|default|1", "Pipeline put|b|default|1", "Pipeline put|c|default|1"]
            )
        }
    }

    @Test(arguments: [1, 10, 5_000])
    func `every request is answered once, however many come in a message`(size: Int) async throws {
        var settings = GRPCSettings()
        settings.pipelineMax = 16
        try await GRPCHarness.run(settings: settings) { grpc async throws in
            let answers = try await run(grpc, (1...2_000).map { Self.put($0, "k\($0 % 50)", "\($0)") }, size: size)
            #expect(answers.map(\.id).sorted() == Array(1...2_000))
            #expect(answers.allSatisfy { $0.put.version > 0 })
            #expect(grpc.service.value("k49") == Array("1999".utf8))
        }
    }

    @Test func `what waits to be read has a bound, beyond which values are not read any more`() async throws {
        var settings = GRPCSettings()
        settings.unreadBytesMax = 1 << 20
        try await GRPCHarness.run(settings: settings) { grpc async throws in
            _ = try await run(grpc, [Self.put(1, "k", String(repeating: "v", count: 200 << 10))])
            let get = Call.with {
                $0.id = 2
                $0.get.key = Data("k".utf8)
            }
            let counts = Mutex((values: 0, refused: 0))
            let error = await #expect(throws: RPCError.self) {
                try await grpc.stream(.pipeline) { writer in
                    try await writer.write(Self.message(Array(repeating: get, count: 64)))
                } receive: { (messages: Answers) in
                    for try await message in messages {
                        for answer in message.answers {
                            let isRefused = answer.error.reason == "UNREAD"
                            counts.withLock { if isRefused { $0.refused += 1 } else { $0.values += 1 } }
                        }
                    }
                }
            }
            #expect(error?.code == .resourceExhausted)
            let found = counts.withLock { $0 }
            #expect((1...8).contains(found.values) && found.values + found.refused == 64, "\(found)")
            // Closing a pipeline releases its memory budget.
            let after = try await run(grpc, [get])
            #expect(after.first?.get.value.count == 200 << 10)
        }
    }

    @Test func `answers come when they are there, by their ids`() async throws {
        try await GRPCHarness.run { grpc async throws in
            grpc.service.hold()
            try await grpc.stream(.pipeline) { writer in
                try await writer.write(Self.message([Self.put(1, "a"), Self.put(2, "b")]))
                try await writer.write(Self.message([Call.with { $0.id = 3 }]))
                // Replies must arrive while the request stream is still open.
                while grpc.service.heldCount < 2 { await Task.yield() }
                grpc.service.release(reversed: true)
            } receive: { (messages: Answers) in
                var ids: [UInt64] = []
                for try await message in messages {
                    for answer in message.answers {
                        ids.append(answer.id)
                        if answer.id == 3 {
                            #expect(answer.error.code == 3)
                            #expect(answer.error.reason == "BAD_REQUEST")
                        }
                    }
                }
                #expect(ids.filter { $0 != 3 } == [2, 1])
                #expect(ids.count == 3)
            }
        }
    }

    @Test func `no more than its bound is under way, and the rest waits`() async throws {
        var settings = GRPCSettings()
        settings.pipelineMax = 8
        try await GRPCHarness.run(settings: settings) { grpc async throws in
            grpc.service.hold()
            try await grpc.stream(.pipeline) { writer in
                try await writer.write(Self.message((1...100).map { Self.put($0, "k") }))
                while grpc.service.heldCount < 8 { await Task.yield() }
                for _ in 0..<1_000 { await Task.yield() }
                #expect(grpc.service.heldCount == 8)
                grpc.service.release()
            } receive: { (messages: Answers) in
                var count = 0
                for try await message in messages { count += message.answers.count }
                #expect(count == 100)
            }
        }
    }

    @Test func `a write waits for an earlier read of its key`() async throws {
        try await GRPCHarness.run { grpc async throws in
            _ = try await grpc.put("k", "old")
            grpc.service.hold()
            let get = Call.with { $0.get.key = Data("k".utf8) }
            try await grpc.stream(.pipeline) { writer in
                try await writer.write(Self.message([get, Self.put(1, "other"), Self.put(2, "k", "new")]))
                while grpc.service.heldCount < 2 { await Task.yield() }
                #expect(grpc.service.value("k") == Array("old".utf8))
                grpc.service.release()
            } receive: { (messages: Answers) in
                var count = 0
                for try await message in messages { count += message.answers.count }
                #expect(count == 3)
            }
            #expect(grpc.service.value("k") == Array("new".utf8))
        }
    }

    /// With room for one call, the write is admitted only after the read's error was sent.
    @Test(arguments: [1, 16])
    func `a write behind a failed read is refused, and can be sent again`(room: Int) async throws {
        var settings = GRPCSettings()
        settings.pipelineMax = room
        try await GRPCHarness.run(settings: settings) { grpc async throws in
            grpc.service.hold()
            grpc.service.fail(with: ServiceError(.tooLarge, "too long"))
            let get = Call.with { $0.get.key = Data("k".utf8) }
            let reasons = Mutex<[String]>([])
            try await grpc.stream(.pipeline) { writer in
                try await writer.write(Self.message([get, Self.put(1, "k")]))
                while grpc.service.heldCount < 1 { await Task.yield() }
                grpc.service.fail(with: nil)
                grpc.service.release()
                while reasons.withLock({ $0.count }) < 2 { await Task.yield() }
                #expect(grpc.service.value("k") == nil)
                try await writer.write(Self.message([Self.put(2, "k")]))
            } receive: { (messages: Answers) in
                for try await message in messages {
                    for answer in message.answers { reasons.withLock { $0.append(answer.error.reason) } }
                }
            }
            let found = reasons.withLock { $0 }
            #expect(found == ["TOO_LARGE", "CONFLICT", ""])
        }
    }

    @Test func `each kind of request has its answer`() async throws {
        try await GRPCHarness.run { grpc async throws in
            let key = Data("k".utf8)
            let calls: [Call] = [
                Self.put(1, "k", "1"),
                .with {
                    $0.id = 2
                    $0.increment.key = key
                },
                .with {
                    $0.id = 3
                    $0.append.key = key
                    $0.append.suffix = Data("0".utf8)
                },
                .with {
                    $0.id = 4
                    $0.expire.key = key
                    $0.expire.expiry.afterMilliseconds = 1_000
                },
                .with {
                    $0.id = 5
                    $0.get.key = key
                },
                .with {
                    $0.id = 6
                    $0.batch.operations = [.with { $0.get.key = key }]
                },
                .with {
                    $0.id = 7
                    $0.delete.key = key
                },
                .with {
                    $0.id = 8
                    $0.increment.key = key
                    $0.once.token = Data("t".utf8)
                },
                .with {
                    $0.id = 9
                    $0.increment.key = key
                    $0.once.token = Data("t".utf8)
                },
                .with {
                    $0.id = 10
                    $0.get.key = key
                    $0.once.token = Data("t".utf8)
                },
                .with {
                    $0.id = 11
                    $0.put = .with("k", "v")
                    $0.put.condition.absent = true
                },
            ]
            let found = try await run(grpc, calls)
            let answers = Dictionary(uniqueKeysWithValues: found.map { ($0.id, $0) })
            #expect(answers[2]?.increment.value == 2)
            #expect(answers[3]?.append.length == 2)
            #expect(answers[4]?.expire.existed == true)
            #expect(answers[5]?.get.value == Data("20".utf8))
            #expect(answers[6]?.batch.results.first?.get.value == Data("20".utf8))
            #expect(answers[7]?.delete.existed == true)
            #expect(answers[8]?.increment.value == 1 && answers[9]?.increment.value == 1)
            #expect(answers[10]?.error.reason == "BAD_REQUEST")
            #expect(answers[11]?.error.reason == "CONDITION_FAILED")
            #expect(answers[11]?.error.version ?? 0 > 0)
        }
    }

    @Test func `a stopping server answers what is under way and ends the pipeline`() async throws {
        try await GRPCHarness.run { grpc async throws in
            grpc.service.hold()
            let (ends, end) = AsyncStream<Void>.makeStream()
            let count = Mutex(0)
            let failed = await failure {
                try await grpc.stream(.pipeline) { writer in
                    try await writer.write(Self.message((1...5).map { Self.put($0, "k") }))
                    while grpc.service.heldCount < 5 { await Task.yield() }
                    grpc.listener.stop()
                    grpc.service.release()
                    for await _ in ends {}
                } receive: { (messages: Answers) in
                    defer { end.finish() }
                    for try await message in messages { count.withLock { $0 += message.answers.count } }
                }
            }
            #expect(failed?.code == .unavailable)
            #expect(count.withLock { $0 } == 5)
        }
    }

    @Test func `what is no request ends the pipeline after what came before it`() async throws {
        try await GRPCHarness.run { grpc async throws in
            let answered = Mutex(0)
            let error = await #expect(throws: RPCError.self) {
                // A put's `key` field has the same wire format as a call in a pipeline. Use that field to send first a
                // valid call and then garbage.
                try await grpc.stream(.pipeline) { (writer: RPCWriter<Kv_V1_PutRequest>) in
                    let call: Data = try Self.put(1, "a").serializedBytes()
                    try await writer.write(.with { $0.key = call })
                    while answered.withLock({ $0 }) == 0 { await Task.yield() }
                    try await writer.write(.with { $0.key = Data([0xff, 0xff]) })
                } receive: { (messages: Answers) in
                    for try await message in messages { answered.withLock { $0 += message.answers.count } }
                }
            }
            #expect(error?.code == .invalidArgument)
            #expect(answered.withLock { $0 } == 1)
        }
    }

    @Test func `who goes away leaves nothing behind, and what was sent is done`() async throws {
        var settings = GRPCSettings()
        settings.pipelineMax = 8
        try await GRPCHarness.run(settings: settings) { grpc async throws in
            grpc.service.hold()
            let client = Task {
                try await grpc.stream(.pipeline) { writer in
                    try await writer.write(Self.message((1...20).map { Self.put($0, "k\($0)") }))
                    try await Task.sleep(for: .seconds(600))
                } receive: { (messages: Answers) in
                    for try await _ in messages {}
                }
            }
            while grpc.service.heldCount < 8 { await Task.yield() }
            client.cancel()
            _ = await client.result
            grpc.service.release()
            let ended = grpc.registry.counter(
                .requestsTotal,
                "grpc",
                "Pipeline",
                GRPCMethod.pipeline.path,
                "UNAVAILABLE"
            )
            while ended.value == 0 { await Task.yield() }
            #expect(grpc.service.value("k8") == Array("v".utf8))
            #expect(try await run(grpc, [Self.put(1, "after")]).count == 1)
        }
    }

    @Test func `a pipeline that is given up unread disturbs no other call of its connection`() async throws {
        try await GRPCHarness.run { grpc async throws in
            _ = try await run(grpc, [Self.put(1, "k", String(repeating: "v", count: 900 << 10))])
            let get = Call.with {
                $0.id = 2
                $0.get.key = Data("k".utf8)
            }
            // Each call leaves enough replies unread to fill the connection's flow-control window.
            for _ in 0..<4 {
                let unread = Task {
                    try await grpc.stream(.pipeline) { writer in
                        try await writer.write(Self.message(Array(repeating: get, count: 30)))
                        try await Task.sleep(for: .seconds(600))
                    } receive: { (_: Answers) in
                        try await Task.sleep(for: .seconds(600))
                    }
                }
                for _ in 0..<20 { _ = try await grpc.put("other", "v") }
                unread.cancel()
                _ = await unread.result
            }
            _ = try await grpc.put("other", "v")
            #expect(grpc.registry.counter(.connectionsTotal, "grpc").value == 1)
        }
    }
}
