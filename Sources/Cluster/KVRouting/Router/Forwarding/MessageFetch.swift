import KVBase
import KVNodeCore
import KVRequests

/// Identifies a request or a reply that its sender keeps in `OpenAnswers`; see docs/formats/peer-call.md.
struct LongMessage: Sendable {
    /// The `expiresAt` of a placeholder whose message is leased.
    static let leasedMark: UInt64 = 1

    let id: Int64
    let byteCount: Int

    /// Encodes a request for the part at `offset`.
    ///
    /// A `longRequest` call uses the same format, with the message's total length as `offset`.
    func encoded(offset: Int) -> [UInt8] {
        var payload: [UInt8] = []
        payload.append(littleEndian: id)
        payload.append(varint: UInt64(offset))
        return payload
    }

    static func decode(_ payload: [UInt8]) throws -> (id: Int64, offset: Int) {
        try ByteReader.decode(payload) { reader throws(DecodingError) -> (id: Int64, offset: Int) in
            (try reader.readLittleEndian(), Int(clamping: try reader.readVarint()))
        }
    }
}

/// Fetches one message from a peer, part by part.
///
/// SENDABLE: touched on the home scheduler only.
final class MessageFetch: @unchecked Sendable {
    /// How often a part is asked for; a full send queue drops a question or its answer, although no node has failed.
    private static let attemptsMax = 4

    private let message: LongMessage
    private let source: NodeID
    private let calls: PeerCalls
    private let completion: CallCompletion
    private var bytes: [UInt8] = []

    init(_ message: LongMessage, from source: NodeID, through calls: PeerCalls, _ completion: @escaping CallCompletion)
    {
        (self.message, self.source, self.calls, self.completion) = (message, source, calls, completion)
        bytes.reserveCapacity(min(message.byteCount, Limits.atomicBytesMax))
    }

    func askForNextPart(attempt: Int = 1) {
        calls.call(source, .messagePart, message.encoded(offset: bytes.count)) { [self] result in
            switch result {
            case .failure(let error) where error.code == .timeout && attempt < Self.attemptsMax:
                askForNextPart(attempt: attempt + 1)
            case .failure: completion(result)
            case .success(let part):
                bytes += part
                if part.isEmpty || bytes.count >= message.byteCount { return completion(.success(bytes)) }
                askForNextPart()
            }
        }
    }
}
