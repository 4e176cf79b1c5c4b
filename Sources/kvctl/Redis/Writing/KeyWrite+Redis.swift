import KVClient
import KVRedisFormat

import enum KVRequests.ValueType

extension KeyWrite {
    init(_ part: RDBPart, of load: PartedLoad) {
        let key = part.key
        self.init(key: key.name, byteCount: part.elements.reduce(key.name.count) { $0 + $1.byteCount + 64 }) { _ in
            try await load.add(
                part.valueElements,
                of: KeyType(part.type),
                expiresAt: key.expiresAt,
                isLast: part.isLast
            )
            return part.isLast ? .written : .uncounted
        }
    }

    init(discarding load: PartedLoad, of key: [UInt8]) {
        self.init(key: key) { _ in
            try await load.discard()
            return .uncounted
        }
    }

    /// A deletion that counts even if the cluster lacks the key.
    init(deleting key: [UInt8]) {
        self.init(key: key, byteCount: key.count) { client in
            try await client.delete(key)
            return .deleted
        }
    }
}

extension RDBPart {
    var valueElements: [ValueElement] { elements.map(ValueElement.init) }
}

extension ValueElement {
    init(_ element: RedisElement) {
        self.init(element.member, value: element.value, score: element.score, expiresAt: element.expiresAt)
    }
}

extension KeyType {
    init(_ type: ValueType) {
        switch type {
        case .string: self = .string
        case .hash: self = .hash
        case .list: self = .list
        case .set: self = .set
        case .sortedSet: self = .sortedSet
        case .stream: self = .stream
        }
    }
}
