package import KVBase

/// The keys and then the arguments of a script's call, in one buffer that travels to the leader unchanged.
package struct ScriptWords: Sendable {
    /// Each word, after its length as a varint.
    package private(set) var encoded: [UInt8] = []
    package let keyCount: Int
    package let argumentCount: Int

    package init(keys: [[UInt8]] = [], arguments: [[UInt8]] = []) {
        (keyCount, argumentCount) = (keys.count, arguments.count)
        for word in keys { encoded.append(lengthPrefixed: word) }
        for word in arguments { encoded.append(lengthPrefixed: word) }
    }

    /// Copies the words at `positions`, of which the first `keyCount` are keys.
    package init(_ positions: Range<Int>, keyCount: Int, _ word: (Int) -> UnsafeRawBufferPointer) {
        precondition(keyCount <= positions.count, "\(keyCount) keys among \(positions.count) words")
        (self.keyCount, argumentCount) = (keyCount, positions.count - keyCount)
        encoded.reserveCapacity(positions.reduce(0) { $0 + word($1).count + 5 })
        for position in positions { encoded.append(lengthPrefixed: word(position)) }
    }

    package init(decoding bytes: UnsafeRawBufferPointer, keyCount: Int) throws(DecodingError) {
        var (reader, count) = (ByteReader(bytes), 0)
        while !reader.isAtEnd {
            _ = try reader.readLengthPrefixed()
            count += 1
        }
        self.keyCount = min(keyCount, count)
        argumentCount = count - self.keyCount
        encoded = Array(bytes)
    }

    package var keys: [[UInt8]] {
        var keys: [[UInt8]] = []
        keys.reserveCapacity(keyCount)
        visit(first: keyCount) { keys.append(Array($0)) }
        return keys
    }

    /// Calls `body` with each word, or with only the first `countMax` words.
    package func visit(first countMax: Int = .max, _ body: (UnsafeRawBufferPointer) -> Void) {
        encoded.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            for _ in 0..<countMax {
                guard !reader.isAtEnd, let word = try? reader.readLengthPrefixed() else { return }
                body(word)
            }
        }
    }
}
