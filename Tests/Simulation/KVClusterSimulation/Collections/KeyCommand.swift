import KVBase
import KVRequests

/// One request of a workload, before encoding; arguments that start with `{` are treated as keys.
enum KeyCommand {
    case collection(CollectionCommand, [String])
    case get(String)
    case put(String, Condition = .none, Expiry = .none)
    case set(String, to: String)
    case append(String, String)
    case delete(String)
    case expire(String, milliseconds: UInt64)
    case rename(String, to: String)
    case copy(String, to: String)

    /// Whether the command's keys are in more than one slot.
    var spansSlots: Bool {
        let keys: [String] =
            switch self {
            case .collection(_, let words): words.filter { $0.hasPrefix("{") }
            case .rename(let key, let target), .copy(let key, let target): [key, target]
            default: []
            }
        return Set(keys.map { Slot(key: Array($0.utf8)) }).count > 1
    }

    /// Appends the request to `batch`; collections with more than `packedElementsMax` elements are stored in pages.
    func append(
        to batch: inout RequestBatch,
        in database: Database = .first,
        tag: UInt64 = 0,
        consistency: Consistency = .linearizable,
        packedElementsMax: Int = 2
    ) {
        func stored(_ word: String) -> [UInt8] { word.hasPrefix("{") ? database.stored(word.utf8) : Array(word.utf8) }
        func with(_ key: String, _ other: String = "", _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) -> Void)
        {
            stored(key).withUnsafeBytes { key in stored(other).withUnsafeBytes { body(key, $0) } }
        }
        switch self {
        case .collection(let command, let words):
            batch.collection(
                command,
                words.map(stored),
                tag: tag,
                consistency: consistency,
                seed: tag,
                packedElementsMax: packedElementsMax
            )
        case .get(let key): with(key) { key, _ in batch.get(key, tag: tag, consistency: consistency) }
        case .put(let key, let condition, let expiry):
            with(key, key) { batch.put($0, $1, tag: tag, condition: condition, expiry: expiry) }
        case .set(let key, let value): with(key, value) { batch.put($0, $1, tag: tag) }
        case .append(let key, let suffix): with(key, suffix) { batch.append($0, $1, tag: tag) }
        case .delete(let key): with(key) { key, _ in batch.delete(key, tag: tag) }
        case .expire(let key, let life): with(key) { key, _ in batch.expire(key, .after(milliseconds: life), tag: tag) }
        case .rename(let key, let target): with(key, target) { batch.rename($0, to: $1, tag: tag) }
        case .copy(let key, let target): with(key, target) { batch.rename($0, to: $1, options: .keepsSource, tag: tag) }
        }
    }
}

extension RequestBatch {
    init(_ commands: [KeyCommand]) {
        self.init()
        for command in commands { command.append(to: &self) }
    }
}

extension String {
    func withBytes(_ body: (UnsafeRawBufferPointer) -> Void) { Array(utf8).withUnsafeBytes(body) }
}
