import KVBase
import KVRequests

extension [BlockingRequest.Source] {
    /// One encoded XREAD or XREADGROUP for all these streams; nil for a single stream, and for other commands.
    ///
    /// Each source holds only the read of its own stream, because an order would otherwise grow quadratically.
    var jointStreamRead: [UInt8]? {
        guard count > 1 else { return nil }
        var (reads, spans) = ([StreamTake](), false)
        for source in self {
            guard let read = StreamTake(source.take) else { return nil }
            spans = spans || read.isForExecutor || source.takeSlot != self[0].takeSlot
            reads.append(read)
        }
        var batch = RequestBatch()
        let words = reads[0].options + map(\.key) + reads.map(\.id)
        batch.collection(reads[0].command, words, tag: 0, packedElementsMax: reads[0].packedElementsMax)
        if spans { batch.makeLastSpanSlots() }
        return batch.bytes
    }
}

/// An XREAD or XREADGROUP of one stream.
private struct StreamTake {
    let command: CollectionCommand
    let packedElementsMax: Int
    let options: [[UInt8]]
    let id: [UInt8]
    let isForExecutor: Bool

    init?(_ take: [UInt8]) {
        let found = take.withUnsafeBytes { bytes -> (CollectionCommand, Int, [[UInt8]])? in
            guard let read = Request.collection(inTake: bytes)?.command, read.command.keyLayout == .streams else {
                return nil
            }
            return (read.command, read.packedElementsMax, read.arguments.map { [UInt8]($0) })
        }
        guard let (command, packedElementsMax, words) = found, let id = words.last else { return nil }
        (self.command, self.packedElementsMax, options, self.id) = (command, packedElementsMax, words.dropLast(2), id)
        isForExecutor = take.first == Operation.across.rawValue
    }
}

extension Request {
    /// Decodes a blocked client's command, which may be wrapped for the leader executor.
    static func collection(
        inTake bytes: UnsafeRawBufferPointer
    ) -> (command: CollectionRequest, key: UnsafeRawBufferPointer)? {
        guard var request = try? Request(bytes, from: .logged) else { return nil }
        if case .across(let inner) = request.body, let unwrapped = try? Request(inner, from: .logged) {
            request = unwrapped
        }
        guard case .collection(let command) = request.body else { return nil }
        return (command, request.key)
    }
}

extension BlockingRequest.Source {
    /// The slot whose shard stores the reply to a claim.
    var takeSlot: Slot { take.withUnsafeBytes { try? Request($0, from: .logged).slot } ?? Slot(key: key) }
}
