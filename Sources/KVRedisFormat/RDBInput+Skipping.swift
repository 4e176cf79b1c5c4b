// Streams and modules have no total length, so the reader walks through their structure.

extension RDBInput {
    private static let streamIDBytes: UInt64 = 16
    private static let timeBytes: UInt64 = 8

    mutating func skipStream(_ type: RDBValueType) throws(RDBError) {
        // Each node has its first id and a listpack.
        for _ in 0..<(try readLength()) {
            try skipString()
            try skipString()
        }
        // The length and the last id; later versions add the first id, the last deleted id and a counter.
        try skipLengths(type == .stream ? 3 : 8)
        for _ in 0..<(try readLength()) { try skipConsumerGroup(type) }
    }

    private mutating func skipConsumerGroup(_ type: RDBValueType) throws(RDBError) {
        try skipString()
        try skipLengths(type == .stream ? 2 : 3)
        // Pending entries, with the time and the number of their deliveries.
        for _ in 0..<(try readLength()) {
            try skip(Self.streamIDBytes + Self.timeBytes)
            try skipLengths(1)
        }
        // Consumers, with the ids of their pending entries.
        for _ in 0..<(try readLength()) {
            try skipString()
            try skip(type == .stream3 ? 2 * Self.timeBytes : Self.timeBytes)
            for _ in 0..<(try readLength()) { try skip(Self.streamIDBytes) }
        }
    }

    /// Skips a module's id and its tagged fields, and returns the name of its type.
    mutating func skipModule() throws(RDBError) -> String {
        // The id has nine characters of 6 bits, then 10 bits of version.
        let id = try readLength()
        let alphabet = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_")
        let name = String((0..<9).map { (index: Int) in alphabet[Int((id >> (58 - 6 * index)) & 63)] })
        while true {
            switch try readLength() {
            case 0: return name
            case 1, 2: try skipLengths(1)
            case 3: try skip(4)
            case 4: try skip(8)
            case 5: try skipString()
            case let tag: throw damaged("a field of the module type \(name) has the tag \(tag)")
            }
        }
    }
}
