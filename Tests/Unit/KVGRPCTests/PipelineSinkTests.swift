import Foundation
import KVAccess
import KVFakeService
import KVRequests
import KVService
import KVTelemetry
import Logging
import Testing

@testable import KVGRPC

@Suite(.timeLimit(.minutes(5))) struct PipelineSinkTests {
    /// Returns a sink whose input has ended after `count` reads, which the test answers itself.
    private func makeSink(reads count: Int) -> PipelineSink {
        let service = FakeService()
        service.hold()
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let server = GRPCServerContext(service, nil, GRPCSettings(), MetricRegistry(), logger)
        let session = ClientSession(service, nil)
        let sink = server.makePipelineSink(for: session)
        var input = PipelineInput(server.reader, session, into: sink, redirects: false)
        var call = Kv_V1_PipelineRequest.Call()
        call.get.key = Data("a".utf8)
        input.submit(ArraySlice(repeating: call, count: count))
        sink.endInput()
        return sink
    }

    /// Waits for the next answers; nil at the end.
    private func answers(of sink: PipelineSink) async -> [Kv_V1_PipelineResponse.Answer]? {
        while true {
            switch sink.ready(orWake: nil) {
            case .answers(let answers): return answers
            case .none: await Task.yield()
            case .over: return nil
            }
        }
    }

    @Test func `a long string is not fetched until the client has read the earlier answers`() async {
        let sink = makeSink(reads: 2)
        OwnedReply(.found, value: [UInt8](repeating: 1, count: 4 << 20)).lend { sink.complete(0, $0) }
        // The fetch of so long a string fails as soon as it starts.
        let opened = OpenedString(key: [97], range: 0..<16_777_217)
        OwnedReply(.opened, value: opened.encoded).lend { sink.complete(1, $0) }
        let first = await answers(of: sink)
        let second = await answers(of: sink)
        #expect(first?.count == 1)
        #expect(second?.first?.error.reason == "TOO_LARGE")
    }

    @Test func `reads are dropped once the call has ended, but not when its input has`() throws {
        let sink = makeSink(reads: 1)
        let interest = try #require((sink as any ReplySink).interest(in: 0))
        #expect(!interest.hasEnded)
        sink.abandon()
        #expect(interest.hasEnded)
    }

    @Test func `a pipeline does not end while another thread builds its last answer`() async {
        let reply = OwnedReply(.found, value: [UInt8](repeating: 1, count: 4 << 20))
        for _ in 0..<20 {
            let sink = makeSink(reads: 1)
            let answering = Task.detached { reply.lend { sink.complete(0, $0) } }
            var count = 0
            while let answers = await answers(of: sink) { count += answers.count }
            await answering.value
            #expect(count == 1)
        }
    }
}
