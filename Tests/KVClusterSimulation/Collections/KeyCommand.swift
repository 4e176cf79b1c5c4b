import KVService

/// One request of the collection workload, before it is encoded.
enum KeyCommand {
    case collection(CollectionCommand, [String])
    case put(String, Condition = .none, Expiry = .none)
    case delete(String)
    case expire(String, milliseconds: UInt64)
    case rename(String, to: String)
    case copy(String, to: String)

    /// Adds the request; a collection that it changes is spread once it has more than `packedElementsMax` elements.
    func append(
        to batch: inout RequestBatch,
        tag: UInt64 = 0,
        consistency: Consistency = .linearizable,
        packedElementsMax: Int = 2
    ) {
        switch self {
        case .collection(let command, let words):
            let arguments = words.map { Array($0.utf8) }
            batch.collection(
                command,
                arguments,
                tag: tag,
                consistency: consistency,
                seed: tag,
                packedElementsMax: packedElementsMax
            )
        case .put(let key, let condition, let expiry):
            key.withBytes { batch.put($0, $0, tag: tag, condition: condition, expiry: expiry) }
        case .delete(let key): key.withBytes { batch.delete($0, tag: tag) }
        case .expire(let key, let life): key.withBytes { batch.expire($0, .after(milliseconds: life), tag: tag) }
        case .rename(let key, let target):
            key.withBytes { key in target.withBytes { batch.rename(key, to: $0, tag: tag) } }
        case .copy(let key, let target):
            key.withBytes { key in target.withBytes { batch.rename(key, to: $0, options: .keepsSource, tag: tag) } }
        }
    }
}

extension String {
    func withBytes(_ body: (UnsafeRawBufferPointer) -> Void) { Array(utf8).withUnsafeBytes(body) }
}
