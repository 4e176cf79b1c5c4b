// The values of modules have no total length, so the reader walks through their structure.

extension RDBInput {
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
