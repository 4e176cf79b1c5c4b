import KVBase
import KVRequests

/// The slots that a command names.
struct CommandReach {
    var slots: [Slot] = []
    /// False if the command may also use other slots, as a script may.
    var namesAll = true

    var isOneSlot: Bool { namesAll && slots.allSatisfy { $0 == slots[0] } }
}

extension CommandReach {
    init(_ requests: RequestBatch) {
        self.init()
        for item in requests.items { requests.withRequest(item) { add($0) } }
    }

    private mutating func add(_ bytes: UnsafeRawBufferPointer) {
        guard let request = try? Request(bytes, from: .logged) else {
            namesAll = false
            return
        }
        switch request.body {
        case .across(let inner), .coordinated(let inner), .inSession(_, let inner): add(inner)
        case .transaction(let all):
            var reader = ByteReader(all)
            while !reader.isAtEnd, let inner = try? reader.readLengthPrefixed() { add(inner) }
        case .collection(let collection):
            collection.forEachKey(first: request.key) { slots.append(Slot(key: $0)) }
            if collection.hasKeyPatterns { namesAll = false }
        case .rename(let destination, _): slots += [request.slot, Slot(key: destination)]
        case .program(let code):
            slots += ((try? ScriptProgram.storedKeys(in: code)) ?? []).map { Slot(key: $0) }
            namesAll = false
        default: slots.append(request.slot)
        }
    }
}
