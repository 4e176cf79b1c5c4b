import GRPCCore
import KVSimulation
import NIOCore
import NIOHPACK
import NIOHTTP2
import Testing

@testable import KVGRPC

@Suite struct CallStreamTests {
    private func answer(_ call: CallBench.Handler, bytes: Int) {
        call.stream.send(message: [UInt8](repeating: 1, count: bytes - 5))
        call.stream.finish(.good)
    }

    private func sizes(readBy call: CallBench.Handler) throws -> [Int] {
        var sizes: [Int] = []
        while case .message(let bytes) = try call.stream.nextInput() { sizes.append(bytes.readableBytes) }
        return sizes
    }

    @Test func `answers that nobody reads are bounded over all calls, and there is room again once they are read`()
        throws
    {
        let bench = try CallBench()
        let (first, second, third) = (try bench.open(), try bench.open(), try bench.open())
        answer(first, bytes: 60)
        answer(second, bytes: 60)
        #expect(try bench.read() == ["1 headers", "1 data 60", "1 status 0", "3 status 8"] && second.events == ["cut"])
        answer(third, bytes: 100)
        #expect(try bench.read() == ["5 headers", "5 data 100", "5 status 0"])
    }

    @Test func `messages that are not whole are bounded over all calls, and there is room again once they are`() throws
    {
        let (bench, message) = (try CallBench(.small(unfinished: 100)), CallBench.message(80))
        let (first, second, third) = (try bench.open(), try bench.open(), try bench.open())
        for call in [first, second] { try bench.send(message[..<60], to: call) }
        #expect(try bench.read() == ["3 status 8"])
        try bench.send(message[60...], to: first)
        try bench.send(message[..<60], to: third)
        #expect(try bench.read() == [])
        bench.close(third)
        #expect(bench.table?.limits.unfinished.bytes == 0)
    }

    @Test(arguments: 1...20 as ClosedRange<UInt64>) func `messages arrive whole, however the frames cut them`(
        seed: UInt64
    ) throws {
        let (bench, random) = (try CallBench(), SeededRandomness(seed: seed))
        let (call, sizes) = (try bench.open(), (0..<30).map { _ in [0, 1, 7, 600][Int(random.next() % 4)] })
        var (rest, found) = (sizes.flatMap(CallBench.message)[...], [Int]())
        while !rest.isEmpty {
            let count = Int(random.next() % [4, 900][Int(random.next() % 2)])
            try bench.send(rest.prefix(count), to: call, isLast: count >= rest.count)
            rest = rest.dropFirst(count)
            if rest.isEmpty || random.next() % 3 > 0 { found += try self.sizes(readBy: call) }
        }
        #expect(found == sizes && bench.table?.limits.unfinished.bytes == 0)
    }

    @Test(arguments: 1...200 as ClosedRange<UInt64>) func `any input ends in messages, an error or a status`(
        seed: UInt64
    ) throws {
        let (bench, random) = (try CallBench(), SeededRandomness(seed: seed))
        let call = try bench.open()
        for part in 0..<6 {
            let bytes = (0..<random.next() % 9).map { _ in [0, 0, 0, 0, 1, 3, 255][Int(random.next() % 7)] as UInt8 }
            try bench.send(bytes, to: call, isLast: part == 5)
        }
        if (try? sizes(readBy: call)) != nil { #expect(!call.stream.hasInput) }
        #expect(bench.table?.limits.unfinished.bytes == 0)
    }

    @Test func `a client may send more only while the handler waits for it`() throws {
        let bench = try CallBench()
        let call = try bench.open()
        try bench.send(CallBench.message(395) + CallBench.message(995)[..<600], to: call)
        #expect(try bench.read() == [])
        #expect(try sizes(readBy: call) == [395] && bench.read() == ["1 window 1000"])
    }

    @Test func `a call has one status, whatever its client sends after it`() throws {
        let bench = try CallBench()
        let call = try bench.open()
        answer(call, bytes: 10)
        try bench.send([0, 0x7f, 0, 0, 0], to: call)
        call.stream.refuse(.internalError, "too late")
        #expect(try bench.read() == ["1 headers", "1 data 10", "1 status 0"] && call.events.isEmpty)
    }

    @Test func `a status is not overtaken by a reset if the client is still sending`() throws {
        let bench = try CallBench()
        answer(try bench.open(), bytes: 10)
        _ = try bench.read()
        bench.table?.look(.uptimeNanoseconds(0))
        #expect(try bench.read() == [])
        bench.look(after: CallStream.refusalGrace)
        #expect(try bench.read() == ["1 reset 0"])
    }

    @Test func `only a client that owes a message is late`() throws {
        let bench = try CallBench()
        let (unary, silent, halfway, held) = (try bench.open(), try bench.open(), try bench.open(), try bench.open())
        for call in [silent, halfway, held] { call.stream.mayBeSilent = true }
        for call in [halfway, held] { try bench.send(CallBench.message(9) + [0, 0], to: call) }
        _ = (try sizes(readBy: silent), try sizes(readBy: halfway), try held.stream.nextInput())
        bench.look(after: .seconds(31))
        #expect(try bench.read().sorted() == ["1 reset 8", "5 reset 8"] && unary.events == ["cut"])
    }

    @Test func `a client that reads nothing loses its call`() throws {
        let bench = try CallBench()
        let call = try bench.open()
        try bench.send(CallBench.message(1), to: call, isLast: true)
        call.stream.send(message: [1])
        bench.look(after: .seconds(61))
        #expect(try call.events == ["input", "cut"] && bench.read().contains("1 reset 8"))
    }

    @Test func `a stopping server names its last call after a ping, and closes when that call has ended`() throws {
        let bench = try CallBench()
        let first = try bench.open()
        bench.table?.stop()
        let crossing = try bench.open()
        #expect(try bench.read() == ["0 away 2147483647", "0 ping"])
        #expect(first.events == ["stopping"] && crossing.events == ["stopping"])
        let pong = HTTP2Frame.FramePayload.ping(HTTP2PingData(withInteger: 2), ack: true)
        try bench.channel.writeInbound(HTTP2Frame(streamID: .rootStream, payload: pong))
        bench.close(first)
        #expect(try bench.read() == ["0 away 3"] && bench.channel.isActive)
        bench.close(crossing)
        #expect(try bench.read() == [] && !bench.channel.isActive)
    }

    @Test func `a silent client is pinged, then asked to go, and then closed`() {
        let start = NIODeadline.uptimeNanoseconds(0)
        var life = ConnectionLife(GRPCSettings(), now: start)
        let steps = [59, 60, 79, 80, 84, 85].map { life.look(start + .seconds($0), hasCalls: true) }
        #expect(steps == [nil, .ping, nil, .announceEnd, nil, .close])
    }

    @Test func `a connection is idle from its last call on, even if it answers pings`() {
        let start = NIODeadline.uptimeNanoseconds(0)
        var life = ConnectionLife(GRPCSettings(), now: start)
        life.callBegan(at: start + .seconds(100))
        life.heard(at: start + .seconds(390))
        #expect([399, 400].map { life.look(start + .seconds($0), hasCalls: false) } == [nil, .announceEnd])
    }
}
