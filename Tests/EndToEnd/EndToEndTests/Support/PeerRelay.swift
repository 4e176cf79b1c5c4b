import Foundation
import NIOCore
import Synchronization

@testable import KVPeer

/// A proxy in front of a node's peer port that can corrupt incoming frames.
///
/// Traffic in the other direction passes unchanged.
final class PeerRelay: Sendable {
    /// How to corrupt frames that carry log entries.
    ///
    /// With `every: n`, every nth such frame is corrupted.
    enum Harm: Sendable {
        case none
        /// Flips a bit, which breaks the frame's checksum.
        case flippedBit(every: Int)
        /// Corrupts an entry's payload and recomputes the frame's checksum, so that only the entry's checksum reveals
        /// the damage.
        case damagedEntry(every: Int)
    }

    let port: Int
    private let listener: Listener
    private let target: Int
    private let harm = Mutex<Harm>(.none)
    private let seen = Atomic<Int>(0)
    private let harmed = Atomic<Int>(0)

    /// The number of frames corrupted so far.
    var harmedCount: Int { harmed.load(ordering: .relaxed) }

    /// Listens on a free port, and forwards connections to `target` until `stop` is called.
    init(to target: Int) throws {
        listener = try Listener()
        port = listener.port
        self.target = target
        Thread.detachNewThread { [self] in
            while let near = listener.accept() {
                // If the node is down, the caller's connection is closed immediately.
                guard let far = try? Socket(port: target, within: Self.patience) else { continue }
                Thread.detachNewThread { self.passFrames(from: near, to: far) }
                Thread.detachNewThread { Self.passBytes(from: far, to: near) }
            }
        }
    }

    func set(_ harm: Harm) { self.harm.withLock { $0 = harm } }

    func stop() { listener.stop() }

    /// The socket timeout in seconds.
    ///
    /// It outlasts any test, so a connection ends only when one side closes it.
    private static let patience = 600.0

    private static func passBytes(from source: Socket, to sink: Socket) {
        while let bytes = try? source.receive(), !bytes.isEmpty {
            guard (try? sink.send(bytes)) != nil else { break }
        }
        source.finish()
        sink.finish()
    }

    private func passFrames(from source: Socket, to sink: Socket) {
        var decoder = PeerFrameDecoder()
        decoder.frameBytesMax = 64 << 20
        var arrived = ByteBuffer()
        var isFirst = true
        // Any read or write error ends the connection.
        while let bytes = try? source.receive(), !bytes.isEmpty {
            arrived.writeBytes(bytes)
            var passed = ByteBuffer()
            if isFirst, arrived.readableBytes >= PeerFrameFormat.magic.count {
                PeerFrameEncoder.encodeMagic(into: &passed)
                isFirst = false
            }
            guard (try? passWhole(&decoder, &arrived, to: &passed)) != nil else { break }
            guard (try? sink.send(Array(passed.readableBytesView))) != nil else { break }
        }
        source.finish()
        sink.finish()
    }

    private func passWhole(
        _ decoder: inout PeerFrameDecoder,
        _ arrived: inout ByteBuffer,
        to passed: inout ByteBuffer
    ) throws {
        while let frame = try decoder.next(&arrived) {
            var payload = Array(frame.payload.readableBytesView)
            let start = passed.writerIndex
            let harm = Self.beginsWithEntries(frame.envelope) ? nextHarm() : .none
            if case .damagedEntry = harm { payload[0] ^= 0x40 }
            try PeerFrameEncoder.encode(frame.envelope, payloads: [payload], into: &passed)
            if case .flippedBit = harm, let byte = passed.getInteger(at: start + 20, as: UInt8.self) {
                passed.setInteger(byte ^ 4, at: start + 20)
            }
        }
    }

    private func nextHarm() -> Harm {
        let harm = harm.withLock { $0 }
        let number = seen.add(1, ordering: .relaxed).newValue
        switch harm {
        case .none: return .none
        case .flippedBit(let every), .damagedEntry(let every):
            guard number.isMultiple(of: every) else { return .none }
            harmed.add(1, ordering: .relaxed)
            return harm
        }
    }

    /// Whether the payload after the envelope starts with a log entry.
    private static func beginsWithEntries(_ envelope: WireEnvelope) -> Bool {
        for message in envelope.messages {
            switch message.body {
            case .raft(let raft):
                if raft.entries.payloadBytes.contains(where: { $0 > 0 }) { return true }
                if raft.configurationBytes > 0 { return false }
            case .none: continue
            case .some: return false
            }
        }
        return false
    }
}
