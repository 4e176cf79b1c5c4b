import KVBase
package import KVRequests

/// The elements that were popped for a blocked client which never gets the reply.
package struct UndeliveredElements: Sendable {
    /// An idempotent write that puts the elements back.
    package private(set) var write = RequestBatch()

    /// Returns nil for moves and stream reads, because their elements are still stored.
    package init?(_ reply: OwnedReply, of request: BlockingRequest) {
        guard let parts = (try? CollectionResult(reply))?.values, parts.count == 2, let name = parts[0].bytes,
            let elements = parts[1].values, !elements.isEmpty,
            let source = request.sources.first(where: { Database.name(of: $0.key).elementsEqual(name) }),
            let command = source.take.withUnsafeBytes(Self.opposite)
        else { return nil }
        var words = [source.key]
        if command == .zadd {
            // Use NX, so that a member that was added again since the pop keeps its newer score.
            words.append(Array("NX".utf8))
            for element in elements {
                guard let member = element.values?.first?.bytes, let score = element.values?.last?.score else {
                    return nil
                }
                words += [Array(ScoreText.write(score).utf8), member]
            }
        } else {
            words += elements.reversed().compactMap(\.bytes)
        }
        var token = Array("put back".utf8)
        request.claim.append(to: &token)
        write.collection(command, words, tag: 0)
        write.doLastOnce(token: token, keepMilliseconds: ClaimStamp.keptMilliseconds)
    }

    private static func opposite(of take: UnsafeRawBufferPointer) -> CollectionCommand? {
        guard case .collection(let pop)? = (try? Request(take, from: .logged))?.body else { return nil }
        switch pop.command {
        case .lmpop: return isWord(pop.arguments[2], "LEFT") ? .lpush : .rpush
        case .zmpop: return .zadd
        default: return nil
        }
    }
}
