// Values do not store their total length, so skipping one means parsing its structure.

extension RDBInput {
    /// Skips a module's id and its tagged fields, and returns the name of its type.
    mutating func skipModule() throws(RDBError) -> String {
        // The id has nine characters of 6 bits, then 10 bits of version.
        let id = try readLength()
        let alphabet = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_")
        let name = String((0..<9).map { (index: Int) in alphabet[Int((id >> (58 - 6 * index)) & 63)] })
        try skipModuleFields(of: "the module type \(name)")
        return name
    }

    /// Skips a key's metadata: a count, then a 4-byte class and tagged fields for each entry.
    mutating func skipKeyMetadata() throws(RDBError) {
        for _ in 0..<(try readLength()) {
            try skip(4)
            try skipModuleFields(of: "a key's metadata")
        }
    }

    /// Skips an array value.
    ///
    /// It starts with a count, a flag and, if the flag is set, an insert position. Each element has an index, a tag,
    /// and a string or a number.
    mutating func skipArray() throws(RDBError) {
        let count = try readLength()
        if try readLength() != 0 { try skipLengths(1) }
        for _ in 0..<count {
            try skipLengths(1)
            switch try readLength() {
            case 0, 3: try skipString()
            case 1, 2: try skip(8)
            case let tag: throw damaged("an element of an array has the tag \(tag)")
            }
        }
    }

    private mutating func skipModuleFields(of owner: String) throws(RDBError) {
        while true {
            switch try readLength() {
            case 0: return
            case 1, 2: try skipLengths(1)
            case 3: try skip(4)
            case 4: try skip(8)
            case 5: try skipString()
            case let tag: throw damaged("a field of \(owner) has the tag \(tag)")
            }
        }
    }
}
