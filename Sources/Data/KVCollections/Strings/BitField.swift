import KVRequests

/// One step of BITFIELD: an integer at some bit offset of a string, and what to do with it.
struct BitField {
    /// As in Redis, a field that starts at the highest offset may end this many bytes after it.
    static let bytesMax = 8

    enum Action {
        case get
        case set(Int)
        case increment(Int)
    }

    enum Overflow { case wrap, saturate, fail }

    let isSigned: Bool
    let width: Int
    let offset: Int
    let action: Action
    let overflow: Overflow

    var byteRange: Range<Int> { offset / 8..<(offset + width + 7) / 8 }
    var isWrite: Bool { if case .get = action { false } else { true } }

    private var range: ClosedRange<Int128> {
        isSigned ? -(1 << (width - 1))...(1 << (width - 1)) - 1 : 0...(1 << width) - 1
    }

    private func wrapped(_ number: Int128) -> Int128 {
        let low = number & ((1 << width) - 1)
        return low > range.upperBound ? low - (1 << width) : low
    }

    /// Applies the action and returns the number for the reply; nil if the result overflows under OVERFLOW FAIL.
    ///
    /// `bytes` holds the bytes of `byteRange`.
    func apply(to bytes: inout [UInt8]) -> Int64? {
        let start = offset % 8
        let old = wrapped((start..<start + width).reduce(0) { $0 << 1 | (bytes[$1 / 8].bit($1) ? 1 : 0) })
        var new: Int128
        switch action {
        case .get: return Int64(old)
        // Redis reads a negative value for an unsigned field as a large positive one.
        case .set(let value): new = isSigned ? Int128(value) : Int128(UInt(bitPattern: value))
        case .increment(let amount): new = old + Int128(amount)
        }
        if !range.contains(new) {
            guard overflow != .fail else { return nil }
            new = overflow == .wrap ? wrapped(new) : min(max(new, range.lowerBound), range.upperBound)
        }
        for index in 0..<width {
            bytes[(start + index) / 8].setBit(start + index, to: (new >> (width - 1 - index)) & 1 == 1)
        }
        if case .set = action { return Int64(old) }
        return Int64(new)
    }
}

extension BitCommands {
    /// Runs BITFIELD or BITFIELD_RO.
    func useBitFields() throws {
        let fields = try bitFields()
        let end = fields.filter(\.isWrite).map(\.byteRange.upperBound).max()
        guard run.command == .bitfield || end == nil else {
            throw ServiceError.refused("BITFIELD_RO only supports the GET subcommand")
        }
        let string = try run.openString(arguments[0]) ?? StoredString(arguments[0], run.workspace)
        let length = string.length
        if let end, end > length { try string.reach(end, slack: BitField.bytesMax) }
        try run.workspace.spend(fields.count * 256)
        run.reply(.array(fields.count))
        // Write only the bytes that differ in the end, because a string that has not changed keeps its version.
        var edits: [Int: (old: UInt8, new: UInt8)] = [:]
        for field in fields {
            let stored = try string.read(field.byteRange)
            var bytes = zip(field.byteRange, stored).map { edits[$0]?.new ?? $1 }
            run.reply(field.apply(to: &bytes).map { .integer($0) } ?? .null)
            guard field.isWrite else { continue }
            for (offset, pair) in zip(field.byteRange, zip(stored, bytes)) { edits[offset] = pair }
        }
        let changed = edits.filter { $0.value.old != $0.value.new }.mapValues(\.new)
        try write(changed, to: string)
        if string.length > length || !changed.isEmpty { try string.save() }
    }

    /// Writes each run of adjacent bytes together, because every write copies a page.
    private func write(_ bytes: [Int: UInt8], to string: StoredString) throws {
        for start in bytes.keys.filter({ bytes[$0 - 1] == nil }).ordered() {
            var adjacent: [UInt8] = []
            while let byte = bytes[start + adjacent.count] { adjacent.append(byte) }
            try adjacent.withUnsafeBytes { try string.write($0, at: start) }
        }
    }

    private func bitFields() throws -> [BitField] {
        var (fields, overflow, index) = ([BitField](), BitField.Overflow.wrap, 1)
        while index < arguments.count {
            if run.isOption(index, "OVERFLOW", values: 1) {
                let rules: [(StaticString, BitField.Overflow)] = [("WRAP", .wrap), ("SAT", .saturate), ("FAIL", .fail)]
                guard let rule = rules.first(where: { arguments[index + 1].matches($0.0) }) else {
                    throw ServiceError.refused("Invalid OVERFLOW type specified")
                }
                overflow = rule.1
                index += 2
                continue
            }
            let (isGet, isSet) = (run.isOption(index, "GET", values: 2), run.isOption(index, "SET", values: 3))
            guard isGet || isSet || run.isOption(index, "INCRBY", values: 3) else { throw ServiceError.syntax }
            let (isSigned, width) = try bitFieldType(arguments[index + 1])
            let offset = try bitOffset(index + 2, width: width)
            let action: BitField.Action =
                isGet ? .get : isSet ? .set(try run.integer(index + 3)) : .increment(try run.integer(index + 3))
            fields.append(
                BitField(isSigned: isSigned, width: width, offset: offset, action: action, overflow: overflow)
            )
            index += isGet ? 3 : 4
        }
        return fields
    }

    private func bitFieldType(_ text: Bytes) throws -> (isSigned: Bool, width: Int) {
        let isSigned = text.first == UInt8(ascii: "i")
        guard isSigned || text.first == UInt8(ascii: "u"), let width = text.dropFirst().integer,
            (1...(isSigned ? 64 : 63)).contains(width)
        else {
            throw ServiceError.refused(
                "Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is."
            )
        }
        return (isSigned, Int(width))
    }
}
