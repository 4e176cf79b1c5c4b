import KVBase
import KVFakeStream
import KVTransport
import NIOCore
import NIOEmbedded
import Testing

@testable import KVPeer

/// Both ends of one connection, on an event loop that the test drives.
struct PeerConnectionTests {
    private final class Owner: PeerConnectionOwner {
        var ownHello: PeerHello?
        var ready = 0
        var received: [PeerMessage] = []
        var closures: [PeerClosure] = []
        var duplicates: [String] = []
        /// The peer's clock readings.
        var clocks: [ClockReading] = []
        /// The completions of admission checks that the test has not answered yet.
        var admissions: [@Sendable (PeerVerdict) -> Void] = []

        init(_ node: UInt64) {
            ownHello = PeerHello(
                cluster: TestNode.cluster,
                node: NodeID(node),
                incarnation: Incarnation(1),
                protocolRange: 1...1,
                featureLevel: 0,
                addresses: [:],
                isBlank: false
            )
            ownHello?.proof = MembershipProof(
                controllerIndex: 7,
                address: "host:\(node)",
                standby: [NodeID(4): Incarnation(.max), NodeID(5): Incarnation(2)],
                termStarts: [1, 2, 3, 4],
                loggedTime: 9
            )
        }

        func admit(
            _ hello: PeerHello,
            on connection: PeerConnection,
            completion: @escaping @Sendable (PeerVerdict) -> Void
        ) { admissions.append(completion) }
        func join(_ hello: PeerHello, completion: @escaping @Sendable (JoinAnswer) -> Void) {
            completion(JoinAnswer(cluster: TestNode.cluster, shardCount: 1, state: .unknown, text: ""))
        }
        func peerSaysRemoved(_ connection: PeerConnection, reason: String) {}
        func peerIsInOtherCluster(_ hello: PeerHello, dialedAs member: NodeID?) {}
        func peerRefuses(_ connection: PeerConnection, reason: String) {}
        func peerSaysDuplicate(_ connection: PeerConnection, reason: String) { duplicates.append(reason) }
        func connectionIsReady(_ connection: PeerConnection) { ready += 1 }
        func connection(_ connection: PeerConnection, received messages: [PeerMessage]) { received += messages }
        var ownClockReading: ClockReading? {
            let wall = 1_000 * (ownHello?.node.rawValue ?? 0)
            return ClockReading(wallMilliseconds: wall, steadyMilliseconds: 77, confidence: .confirmed)
        }
        func connection(_ connection: PeerConnection, clockShows reading: ClockReading, roundTripNanoseconds: UInt64) {
            clocks.append(reading)
        }
        func connectionClosed(_ connection: PeerConnection, _ closure: PeerClosure) { closures.append(closure) }
    }

    private struct Ends {
        let loop = EmbeddedEventLoop()
        let dialler = Owner(1)
        let acceptor = Owner(2)
        let out: PeerConnection
        let into: PeerConnection
        let outChannel: EmbeddedChannel
        let inChannel: EmbeddedChannel

        init(_ settings: PeerSettings = PeerSettings()) throws {
            out = PeerConnection(.dialing(NodeID(2)), purpose: .stream, owner: dialler, settings: settings)
            into = PeerConnection(.accepting, purpose: .stream, owner: acceptor, settings: settings)
            outChannel = EmbeddedChannel(loop: loop)
            inChannel = EmbeddedChannel(loop: loop)
            try outChannel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
            try inChannel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 2)).wait()
            out.open(on: try outChannel.fakeStream())
            into.open(on: try inChannel.fakeStream())
        }

        /// Delivers written bytes to the other end until none are left.
        func carry() throws {
            var moved = true
            while moved {
                moved = false
                while let bytes = try outChannel.readOutbound(as: ByteBuffer.self) {
                    moved = true
                    if inChannel.isActive { try inChannel.writeInbound(bytes) }
                }
                while let bytes = try inChannel.readOutbound(as: ByteBuffer.self) {
                    moved = true
                    if outChannel.isActive { try outChannel.writeInbound(bytes) }
                }
                loop.run()
            }
        }

        func shakeHands() throws {
            try carry()
            acceptor.admissions.removeFirst()(.admitted)
            try carry()
            dialler.admissions.removeFirst()(.admitted)
            try carry()
        }
    }

    @Test func `both sides are ready after both verdicts, the dialling one first`() throws {
        let ends = try Ends()
        try ends.carry()
        #expect(ends.acceptor.admissions.count == 1)
        #expect(ends.dialler.admissions.isEmpty)
        ends.acceptor.admissions.removeFirst()(.admitted)
        try ends.carry()
        #expect(ends.dialler.ready == 0)
        ends.dialler.admissions.removeFirst()(.admitted)
        #expect(ends.dialler.ready == 1)
        #expect(ends.acceptor.ready == 0)
        try ends.carry()
        #expect(ends.acceptor.ready == 1)
        for (heard, said) in [(ends.into.hello, ends.dialler.ownHello), (ends.out.hello, ends.acceptor.ownHello)] {
            #expect(heard?.source == "127.0.0.1")
            var heard = heard
            heard?.source = ""
            #expect(heard == said)
        }
    }

    @Test func `a process hears that it is a copy of a node`() throws {
        let ends = try Ends()
        try ends.carry()
        ends.acceptor.admissions.removeFirst()(.duplicate("node 1 runs already"))
        try ends.carry()
        #expect(ends.dialler.duplicates == ["node 1 runs already"])
        #expect(ends.dialler.ready == 0)
    }

    @Test func `the dialling side's refusal reaches the accepting side`() throws {
        let ends = try Ends()
        try ends.carry()
        ends.acceptor.admissions.removeFirst()(.admitted)
        try ends.carry()
        ends.dialler.admissions.removeFirst()(.refused("another incarnation"))
        try ends.carry()
        #expect(ends.acceptor.closures.map(\.reason) == ["refused by the peer: another incarnation"])
        #expect(ends.dialler.closures.map(\.reason) == ["refused here: another incarnation"])
        #expect(ends.acceptor.ready + ends.dialler.ready == 0)
        #expect(!ends.inChannel.isActive && !ends.outChannel.isActive)
    }

    @Test func `a handshake that takes too long ends`() throws {
        let ends = try Ends()
        ends.loop.advanceTime(by: .seconds(2))
        #expect(ends.dialler.closures.map(\.closedByPeer) == [false])
        #expect(ends.acceptor.closures.map(\.closedByPeer) == [false])
        #expect(!ends.inChannel.isActive && !ends.outChannel.isActive)
    }

    @Test func `a caller that stalls the TLS handshake loses its socket at the connect timeout`() {
        let (loop, owner) = (EmbeddedEventLoop(), Owner(2))
        let socket = FakeStream(on: loop)
        socket.isHandshaking = true
        PeerConnection(.accepting, purpose: .stream, owner: owner, settings: PeerSettings()).open(on: socket) { $0 }
        loop.advanceTime(by: .seconds(1))
        #expect(owner.closures.count == 1 && socket.owner == nil)
    }

    @Test func `pings are answered, and silence ends the connection on both sides as nobody's death`() throws {
        let ends = try Ends()
        try ends.shakeHands()
        ends.out.tick(now: .now())
        try ends.carry()
        #expect(ends.dialler.closures.isEmpty && ends.acceptor.closures.isEmpty)
        ends.into.tick(now: .now() + .seconds(3))
        try ends.carry()
        #expect(ends.acceptor.closures.map(\.closedByPeer) == [false])
        #expect(ends.dialler.closures.map(\.closedByPeer) == [false])
        #expect(ends.dialler.closures[0].reason.hasPrefix("the peer said: nothing arrived for"))
    }

    @Test func `the dialling side learns what the peer's clock shows, as soon as it is ready and with every ping`()
        throws
    {
        let ends = try Ends()
        try ends.shakeHands()
        let reading = ClockReading(wallMilliseconds: 2_000, steadyMilliseconds: 77, confidence: .confirmed)
        #expect(ends.dialler.clocks == [reading] && ends.acceptor.clocks == [])
        ends.out.tick(now: .now())
        try ends.carry()
        #expect(ends.dialler.clocks == [reading, reading])
    }

    @Test func `with a partner, every fourth tick pings, and the others only show life`() throws {
        let (ends, back) = (try Ends(), try Ends())
        try ends.shakeHands()
        for tick in 1...8 {
            ends.out.tick(now: .now(), partner: back.into)
            try ends.inChannel.writeInbound(try #require(try ends.outChannel.readOutbound(as: ByteBuffer.self)))
            try ends.carry()
            #expect(ends.dialler.clocks.count == 1 + tick / 4)
        }
        #expect(ends.dialler.closures.isEmpty && ends.acceptor.closures.isEmpty)
        ends.out.tick(now: .now() + .seconds(3), partner: back.into)
        #expect(ends.dialler.closures.map(\.closedByPeer) == [false])
    }

    @Test func `a release that sends only its host's clock has an unchecked time`() {
        var ping = WirePing()
        ping.wallMilliseconds = 5
        #expect(ClockReading(ping) == ClockReading(wallMilliseconds: 5, steadyMilliseconds: 5, confidence: .unchecked))
    }

    @Test func `a peer whose release compares no clocks is asked in vain`() throws {
        let ends = try Ends()
        try ends.shakeHands()
        var old = WireEnvelope()
        old.ping.isAnswer = true
        var bytes = ByteBuffer()
        try PeerFrameEncoder.encode(old, payloads: [], into: &bytes)
        try ends.outChannel.writeInbound(bytes)
        #expect(ends.dialler.clocks.count == 1 && ends.dialler.closures.isEmpty)
    }

    @Test func `an end without goodbye is the peer's death, one with it what it says`() throws {
        let dead = try Ends()
        try dead.shakeHands()
        _ = try dead.inChannel.finish(acceptAlreadyClosed: true)
        try dead.outChannel.close().wait()
        #expect(dead.dialler.closures.map(\.closedByPeer) == [true])

        let stopped = try Ends()
        try stopped.shakeHands()
        stopped.into.abandon("the node stops", isStopping: true)
        try stopped.carry()
        #expect(stopped.dialler.closures.map(\.closedByPeer) == [true])

        let abandoned = try Ends()
        try abandoned.shakeHands()
        abandoned.into.abandon("no longer needed")
        try abandoned.carry()
        #expect(abandoned.dialler.closures.map(\.closedByPeer) == [false])
        #expect(abandoned.acceptor.closures.isEmpty)
    }

    @Test func `great frames are taken only after the handshake`() throws {
        let ends = try Ends()
        try ends.inChannel.writeInbound(ByteBuffer(bytes: PeerFrameFormat.magic + [0, 0, 2, 0]))
        #expect(ends.acceptor.closures.map(\.reason) == ["a frame of 131076 bytes; the limit is 65536"])
    }

    @Test func `messages before the handshake and from the accepting side are refused`() throws {
        var envelope = WireEnvelope()
        var payloads: [[UInt8]] = []
        envelope.messages = [Samples.messages[0].wire(payloads: &payloads)]
        var frame = ByteBuffer()
        try PeerFrameEncoder.encode(envelope, payloads: payloads, into: &frame)

        let early = try Ends()
        try early.inChannel.writeInbound(ByteBuffer(bytes: PeerFrameFormat.magic))
        try early.inChannel.writeInbound(frame)
        #expect(early.acceptor.closures.map(\.reason) == ["a frame with no hello at the beginning"])

        let late = try Ends()
        try late.shakeHands()
        try late.outChannel.writeInbound(frame)
        #expect(late.dialler.closures.map(\.reason) == ["a frame with unexpected content"])
        #expect(late.dialler.received.isEmpty)
    }
}
