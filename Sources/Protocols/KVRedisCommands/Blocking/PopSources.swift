import KVRequests

/// Encodes the requests that count and pop each key of a blocking pop.
///
/// It remembers the last long list of keys, because idle workers all repeat the same command.
struct PopSources {
    struct Pop: Equatable {
        /// LMPOP or ZMPOP.
        let command: CollectionCommand
        let packedElementsMax: Int
        let options: [[UInt8]]
        let keys: [[UInt8]]
    }

    private static let rememberedKeysMin = 8
    private static let rememberedKeyBytesMax = 64 << 10

    private var last: (pop: Pop, sources: [BlockingRequest.Source])?

    mutating func sources(of pop: Pop) -> [BlockingRequest.Source] {
        if let last, last.pop == pop { return last.sources }
        let (sources, keyBytes) = (Self.encode(pop), pop.keys.reduce(0) { $0 + $1.count })
        if pop.keys.count >= Self.rememberedKeysMin, keyBytes <= Self.rememberedKeyBytesMax { last = (pop, sources) }
        return sources
    }

    private static func encode(_ pop: Pop) -> [BlockingRequest.Source] {
        let probe: CollectionCommand = pop.command == .lmpop ? .llen : .zcard
        // The pop's arguments are `1 key options…`, and the empty word stands for the key.
        let words: [[UInt8]] = [Array("1".utf8), []] + pop.options
        let ends: [Int] = words.reduce(into: [0]) { $0.append($0[$0.count - 1] + $1.count) }
        let packed = pop.packedElementsMax
        var requests = RequestBatch()
        return Array(words.joined()).withUnsafeBytes { bytes in
            pop.keys.map { key in
                requests.removeAll()
                key.withUnsafeBytes { key in
                    requests.collection(probe, count: 1, tag: 0, packedElementsMax: packed) { _ in key }
                    requests.collection(pop.command, count: words.count, tag: 0, packedElementsMax: packed) { index in
                        index == 1 ? key : UnsafeRawBufferPointer(rebasing: bytes[ends[index]..<ends[index + 1]])
                    }
                }
                return BlockingRequest.Source(key: key, requests)
            }
        }
    }
}
