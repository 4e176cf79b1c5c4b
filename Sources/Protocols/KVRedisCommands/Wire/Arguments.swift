import KVRequests

/// The position of an argument in the bytes of its command.
struct ArgumentRange: Equatable {
    var offset: Int
    var count: Int
}

/// A command's name and arguments, as views into the session's input.
///
/// SAFETY: valid only inside the closure that created it. The parser has checked every range against the bytes.
struct Arguments {
    let base: UnsafeRawPointer
    let ranges: UnsafeBufferPointer<ArgumentRange>

    /// The number of arguments, including the command's name.
    var count: Int { ranges.count }

    /// The bytes of an argument; 0 is the command's name.
    subscript(_ index: Int) -> UnsafeRawBufferPointer {
        let range = ranges[index]
        return UnsafeRawBufferPointer(start: base + range.offset, count: range.count)
    }

    /// The arguments after the first `count`.
    ///
    /// - Precondition: at least one argument remains.
    func dropping(_ count: Int) -> Arguments {
        precondition(count < ranges.count, "\(count) of \(ranges.count) arguments dropped")
        return Arguments(base: base, ranges: UnsafeBufferPointer(rebasing: ranges[count...]))
    }

    /// Decodes an argument as text, replacing any invalid UTF-8.
    func text(_ index: Int) -> String { String(decoding: self[index], as: UTF8.self) }

    /// An argument as a number, by Redis's strict rules: no sign `+`, no space, no leading zeros.
    func integer(_ index: Int) throws(RESPError) -> Int64 {
        guard let number = decimal(self[index]) else { throw .notAnInteger }
        return number
    }

    /// An argument as a timeout in milliseconds.
    func timeout(_ index: Int) throws(RESPError) -> Int64 {
        guard let timeout = decimal(self[index]) else { throw .own("ERR timeout is not an integer or out of range") }
        guard timeout >= 0 else { throw .own("ERR timeout is negative") }
        return timeout
    }

    /// Parses an argument as a database index, which must fit in 32 bits, as in Redis.
    func databaseIndex(_ index: Int) throws(RESPError) -> Int32 {
        guard let number = Int32(exactly: try integer(index)) else {
            throw .own("ERR value is out of range, value must between -2147483648 and 2147483647")
        }
        return number
    }

    /// An argument as text for an error message.
    ///
    /// As in Redis, it ends at the first zero byte; invalid UTF-8 is repaired.
    func shown(_ index: Int, bytesMax: Int) -> String {
        String(decoding: self[index].prefix(bytesMax).prefix { $0 != 0 }, as: UTF8.self)
    }

    /// Whether the argument at `index` equals `word`, ignoring case; `word` must be in uppercase.
    func matches(_ index: Int, _ word: StaticString) -> Bool {
        isWord(self[index], word)
    }
}
