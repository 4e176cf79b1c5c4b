import KVRequests

/// One step of BITFIELD: an integer at some bit offset of a string, and what to do with it.
private struct BitField {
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

    var isWrite: Bool { if case .get = action { false } else { true } }

    private var range: ClosedRange<Int128> {
        isSigned ? -(1 << (width - 1))...(1 << (width - 1)) - 1 : 0...(1 << width) - 1
    }

    private func wrapped(_ number: Int128) -> Int128 {
        let low = number & ((1 << width) - 1)
        return low > range.upperBound ? low - (1 << width) : low
    }

    /// Applies the action and returns the number for the reply; nil if the result overflows under OVERFLOW FAIL.
    func apply(to bytes: inout [UInt8]) -> Int64? {
        let old = wrapped((offset..<offset + width).reduce(0) { $0 << 1 | (bytes.bit($1) ? 1 : 0) })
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
        for index in 0..<width { bytes.setBit(offset + index, to: (new >> (width - 1 - index)) & 1 == 1) }
        if case .set = action { return Int64(old) }
        return Int64(new)
    }
}

extension CommandRun {
    /// Runs BITFIELD or BITFIELD_RO.
    func useBitFields() throws {
        let fields = try bitFields()
        let lastWritten = fields.filter(\.isWrite).map { $0.offset + $0.width - 1 }.max()
        guard command == .bitfield || lastWritten == nil else {
            throw ServiceError.refused("BITFIELD_RO only supports the GET subcommand")
        }
        let row = try string(arguments[0])
        var bytes = row?.bytes ?? []
        if let lastWritten { try bytes.grow(toBit: lastWritten) }
        try workspace.spend(fields.count * 256)
        reply(.array(fields.count))
        for field in fields { reply(field.apply(to: &bytes).map { .integer($0) } ?? .null) }
        if lastWritten != nil, bytes != row?.bytes {
            try setString(arguments[0], to: bytes, expiresAt: row?.expiresAt ?? 0)
        }
    }

    private func bitFields() throws -> [BitField] {
        var (fields, overflow, index) = ([BitField](), BitField.Overflow.wrap, 1)
        while index < arguments.count {
            if isOption(index, "OVERFLOW", values: 1) {
                let rules: [(StaticString, BitField.Overflow)] = [("WRAP", .wrap), ("SAT", .saturate), ("FAIL", .fail)]
                guard let rule = rules.first(where: { arguments[index + 1].matches($0.0) }) else {
                    throw ServiceError.refused("Invalid OVERFLOW type specified")
                }
                overflow = rule.1
                index += 2
                continue
            }
            let (isGet, isSet) = (isOption(index, "GET", values: 2), isOption(index, "SET", values: 3))
            guard isGet || isSet || isOption(index, "INCRBY", values: 3) else { throw ServiceError.syntax }
            let (isSigned, width) = try bitFieldType(arguments[index + 1])
            let offset = try bitOffset(index + 2, width: width)
            let action: BitField.Action =
                isGet ? .get : isSet ? .set(try integer(index + 3)) : .increment(try integer(index + 3))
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
