import KVFakeService
import KVFakeStream
import KVRequests
import NIOCore
import NIOEmbedded
import Testing

@testable import KVRESP
@testable import KVRedisCommands

/// Clients that read late, slowly or never.
struct UnreadRepliesTests {
    private let value = longText(10_000)
    private let buffers = ByteBudget(bytesMax: 1 << 20)
    private let filler = encode(["SET", "filler", String(repeating: "x", count: 5_000)])

    /// A client with a full socket, whose DEL waits behind a long reply.
    private func stalled(_ change: (inout RESPSettings) -> Void = { _ in }) throws -> (RESPHarness, FakeStream) {
        let harness = try RESPHarness.withSmallPages {
            $0.buffers = buffers
            change(&$0)
        }
        _ = try harness.call("SET", "k", value)
        harness.setWritable(false)
        _ = try harness.pipeline("GET k", "DEL k")
        return (harness, try harness.channel.fakeStream())
    }

    @Test(arguments: [(1 << 30, 512 << 10), (20_000, 20_000)])
    func `input is read while memory allows, and then runs in order`(clientLimit: Int, bound: Int) throws {
        let (harness, stream) = try stalled { $0.readAheadBytesMax = clientLimit }
        // DBSIZE is not dispatched early, so everything behind it stays in the input.
        _ = try harness.pipeline("DBSIZE")
        var expected = bulk(value) + ":1\r\n:0\r\n"
        for count in 1...200 where stream.isReading {
            _ = try harness.send(filler + encode(line: "INCR n"))
            expected += "+OK\r\n:\(count)\r\n"
        }
        #expect((bound..<bound + 6_000).contains(buffers.bytes))
        harness.setWritable(true)
        #expect(try harness.received() == expected)
        #expect(stream.isReading && buffers.bytes == 0)
    }

    @Test func `at most 256 KiB of commands are dispatched ahead of their turn`() throws {
        let harness = try RESPHarness()
        let session = try harness.channel.connection().session
        harness.service.hold()
        _ = try harness.send(encode(line: "GET k") + Array(repeatElement(filler, count: 60).joined()))
        #expect(session.sequencer.waiting.count == 52 && session.reader.isPaused)
        harness.service.release()
        #expect(try harness.received() == "$-1\r\n" + String(repeating: "+OK\r\n", count: 60))
    }

    @Test func `a blocked client is read up to its limit although some of its input was read ahead`() throws {
        let harness = try RESPHarness { $0.queuedBytesMax = 8_000 }
        let stream = try harness.channel.fakeStream()
        harness.service.hold()
        harness.setWritable(false)
        _ = try harness.pipeline("SET a 1", "BLPOP list 0", "PING")
        _ = try harness.send(filler)
        harness.setWritable(true)
        _ = try harness.received()
        #expect(stream.isReading)
        _ = try harness.send(filler)
        harness.service.release()
        #expect(try harness.received().hasPrefix("+OK\r\n-UNBLOCKED too many commands"))
    }

    @Test func `a paused client is read only once its socket is full`() throws {
        let harness = try RESPHarness()
        harness.service.hold()
        _ = try harness.pipeline("GET k", "FLUSHALL")
        #expect(try !harness.channel.fakeStream().isReading)
        harness.setWritable(false)
        #expect(try harness.channel.fakeStream().isReading)
    }

    @Test(arguments: [1 << 30, 100])
    func `an upload behind a long reply is stored early only if memory is short`(limit: Int) throws {
        let harness = try RESPHarness.withSmallPages { $0.readAheadBytesMax = limit }
        _ = try harness.call("SET", "k", value)
        let (other, before) = (longText(10_000, from: 7), harness.service.writeCount)
        let upload = encode(["SET", "k", other])
        harness.setWritable(false)
        _ = try harness.send(encode(line: "GET k") + upload.prefix(100))
        _ = try harness.send(Array(upload.dropFirst(100)))
        #expect((harness.service.writeCount > before) == (limit == 100))
        harness.setWritable(true)
        #expect(try harness.received() == bulk(value) + "+OK\r\n")
        #expect(harness.text("k") == other)
    }

    @Test func `a client over the output limit is closed only when it stops, and its held writes are dropped`() throws {
        let (harness, stream) = try stalled { $0.outputBytesMax = 1_000 }
        stream.queuedBytes = 2_000
        for second in 0..<10 {
            if second < 5 { stream.deliveredBytes += 1 }
            for _ in 0..<14 where second >= 5 { stream.receive(ByteBuffer(bytes: filler)) }
            harness.channel.embeddedEventLoop.advanceTime(by: .seconds(1))
        }
        #expect(harness.channel.isActive)
        harness.channel.embeddedEventLoop.advanceTime(by: .seconds(3))
        #expect(harness.server.connectionCount == 0 && buffers.bytes == 0)
        #expect(harness.text("k") == value)
        #expect(harness.registry.exposition().contains("transport=\"resp\",reason=\"output_bound\"} 1"))
    }

    @Test func `a removed value is delivered although it exceeds the limits on output`() throws {
        let harness = try RESPHarness { ($0.outputBytesMax, $0.outputBytesTotalMax, $0.pushBytesMax) = (99, 99, 99) }
        _ = try harness.pipeline("HELLO 3", "SET k \(value)", "SUBSCRIBE news")
        harness.setWritable(false)
        #expect(try harness.call("GETDEL", "k") == bulk(value))
        try harness.channel.fakeStream().queuedBytes = 10_000
        _ = try harness.pipeline("PUBLISH news hello", on: harness.connect())
        #expect(try harness.received().hasSuffix(bulk("hello")))
        #expect(harness.channel.isActive)
    }

    @Test func `a final error does not cut off the replies before it`() throws {
        let harness = try RESPHarness()
        let stream = try harness.channel.fakeStream()
        (stream.isHandshaking, stream.queuedBytes) = (true, 100)
        _ = try harness.send("*x\r\n")
        harness.channel.embeddedEventLoop.advanceTime(by: .seconds(10))
        #expect(harness.channel.isActive)
        stream.queuedBytes = 0
        harness.channel.embeddedEventLoop.advanceTime(by: .seconds(10))
        #expect(!harness.channel.isActive)
    }

    @Test func `the writes of a client that has left still run, except unfinished commands`() throws {
        let (harness, stream) = try stalled()
        _ = try harness.pipeline("RPUSH jobs a", "GET n", "MULTI", "INCR n", "EXEC", "PUBLISH news 1")
        _ = try harness.call("EVAL", "return redis.call('INCR', KEYS[1])", "1", "n")
        _ = try harness.call("SET", "long", value)
        _ = try harness.send("MULTI\r\nINCR n\r\nEXE")
        stream.close()
        _ = try harness.received()
        #expect(harness.server.connectionCount == 0 && buffers.bytes == 0)
        let replies = try harness.pipeline("EXISTS k", "LLEN jobs", "GET n", "STRLEN long", on: harness.connect())
        #expect(replies == ":0 :1 $1 2 :10000")
    }

    @Test func `a blocking command ends the writes of a client that has left`() throws {
        let (harness, stream) = try stalled()
        _ = try harness.pipeline("RPUSH jobs a", "BLMOVE jobs taken LEFT LEFT 0", "DEL jobs")
        stream.close()
        _ = try harness.received()
        #expect(harness.server.connectionCount == 0)
        #expect(try harness.pipeline("LLEN jobs", on: harness.connect()) == ":1")
    }

    @Test(arguments: ["SET a 1", "MULTI\r\nSET a 1\r\nEXEC"])
    func `an unknown outcome ends the writes of a client that has left`(write: String) throws {
        let harness = try RESPHarness()
        harness.service.hold()
        harness.service.fail(with: ServiceError(.unknownOutcome, "lost"))
        _ = try harness.send("\(write)\r\nDBSIZE\r\nSET b 1\r\n")
        harness.service.fail(with: nil)
        try harness.channel.fakeStream().close()
        harness.service.release()
        _ = try harness.received()
        #expect(harness.server.connectionCount == 0)
        #expect(harness.text("b") == nil)
    }

    @Test func `the session of a client that has left ends if it makes no progress`() throws {
        let harness = try RESPHarness()
        harness.service.hold()
        _ = try harness.pipeline("GET k", "SET k v")
        try harness.channel.fakeStream().close()
        harness.channel.embeddedEventLoop.advanceTime(by: .seconds(59))
        #expect(harness.server.connectionCount == 1)
        harness.channel.embeddedEventLoop.advanceTime(by: .seconds(2))
        #expect(harness.server.connectionCount == 0)
    }
}
