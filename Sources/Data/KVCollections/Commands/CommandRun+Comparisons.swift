import KVRequests

// Writes that depend on a string's present value.

extension CommandRun {
    /// SET with IFEQ, IFNE, IFDEQ or IFDNE; `CollectionCommand.setIf` describes the arguments.
    func setStringIf() throws {
        func has(_ option: StaticString) -> Bool { arguments.dropFirst(6).contains { $0.matches(option) } }
        let (key, row) = (arguments[0], try workspace.row(of: arguments[0]))
        let expiresAt = try expiry(at: 4, keeping: row?.expiresAt ?? 0)
        let isRuledOut = has(row == nil ? "XX" : "NX")
        if let row, row.kind.type != .string, has("GET") || !isRuledOut { throw ServiceError.wrongType }
        let applies = try !isRuledOut && comparisonHolds(for: row)
        if has("GET") {
            try reply(row.map { try contents(ofString: key, $0)[...] })
        } else {
            reply(applies ? .ok : .null)
        }
        guard applies else { return }
        guard expiresAt == 0 || expiresAt > workspace.context.time else {
            if row != nil { workspace.set(key, to: nil) }
            return
        }
        try setString(key, to: Array(arguments[3]), expiresAt: expiresAt)
        notice(.set, key)
        if expiresAt != 0, !arguments[4].matches("KEEP") { notice(.expire, key) }
    }

    /// DELEX with a condition.
    func deleteStringIf() throws {
        guard let row = try workspace.row(of: arguments[0]) else { return reply(0) }
        guard row.kind.type == .string else {
            throw ServiceError.refused("Key should be of string type if conditions are specified")
        }
        deleteString(if: try comparisonHolds(for: row))
    }

    /// Removes the command's key if the condition holds, and replies with 1 or 0.
    func deleteString(if holds: Bool) {
        if holds { workspace.set(arguments[0], to: nil) }
        reply(holds)
    }

    /// Evaluates the arguments `comparison operand`, which follow the key.
    private func comparisonHolds(for row: KeyRow?) throws -> Bool {
        guard let comparison = arguments[1].withUnsafeBytes(ValueComparison.init) else {
            throw ServiceError.refused("Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")
        }
        guard let row else { return comparison.isNegated }
        let operand = arguments[2]
        let string = try StoredString(arguments[0], row, workspace)
        guard comparison.usesDigest else { return try string.equals(operand) != comparison.isNegated }
        // As in Redis, only the length is checked. An operand with invalid digits simply never matches.
        guard operand.count == ValueDigest.digitCount else {
            throw ServiceError.refused("must be exactly \(ValueDigest.digitCount) hexadecimal characters")
        }
        let folded = operand.map { (UInt8(ascii: "A")...UInt8(ascii: "F")).contains($0) ? $0 | 0x20 : $0 }
        return try ValueDigest.text(of: string.contents()).equals(folded[...]) != comparison.isNegated
    }
}
