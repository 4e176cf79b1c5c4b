import KVBase

/// Decides which of a client's requests carry `StringRules`, and so may store their strings in pages.
package struct StringPolicy: Sendable {
    package let rules: StringRules
    /// Whether the cluster has reached `FeatureLevel.longStrings`.
    ///
    /// Until then, only a write that could not succeed otherwise gets the rules. Such a write raises the level, which
    /// ends the chance to roll back an upgrade.
    package let isActive: Bool
    /// The secret that the references to this client's uploads contain; 0 if the client has none.
    package var uploadOwner: UInt64 = 0

    package init(_ rules: StringRules, featureLevel: UInt8) {
        (self.rules, isActive) = (rules, featureLevel >= FeatureLevel.longStrings)
    }

    /// Whether a value of this length should be sent as an upload, instead of inside its request.
    package func prefersUpload(ofLength length: Int) -> Bool {
        length > (isActive ? rules.pageSize.wholeTransferBytesMax : Limits.valueBytesMax)
    }

    /// The rules for a write that leaves its string at least `end` bytes long.
    func rules(reaching end: @autoclosure () -> Int) -> StringRules? {
        guard !isActive else { return rules }
        let end = end()
        return end > Limits.valueBytesMax && end <= rules.lengthMax ? rules : nil
    }
}

extension RequestBatch {
    /// Gives the last request the rules for strings, if it needs them; `value` is the request's value.
    @inline(never)
    mutating func addStringRules(forValue value: UnsafeRawBufferPointer, at offset: Int) {
        guard let strings else { return }
        if strings.uploadOwner != 0, UploadedValue(value)?.belongs(to: strings.uploadOwner) == true {
            return addToLast(strings.rules, flags: [.paged, .uploaded])
        }
        guard items[items.count - 1].operation != .put || value.count > strings.rules.pageSize.wholeInRowBytesMax,
            let rules = strings.rules(reaching: offset + value.count)
        else { return }
        // The cluster's own keys outlast FLUSHALL, which deletes all pages.
        if let last = items.last, last.operation == .put, value.count <= Limits.valueBytesMax,
            bytes.withUnsafeBytes({ (try? Request(last.request(in: $0))).map { Database(of: $0.key) } }) == .system
        {
            return
        }
        addToLast(rules, flags: .paged)
    }

    /// Gives the last request the rules for strings, if it is a command that may store a long string.
    @inline(never)
    mutating func addStringRules(
        for command: CollectionCommand,
        count: Int,
        _ argument: (Int) -> UnsafeRawBufferPointer
    ) {
        guard let strings, command.accepts(argumentCount: count) else { return }
        guard command != .load || argument(1).elementsEqual(ValueType.string.name.utf8) else { return }
        let rules =
            command == .upload ? strings.rules : strings.rules(reaching: command.bitmapEnd(count: count, argument))
        if let rules { addToLast(rules, flags: .paged) }
    }
}

extension CollectionCommand {
    /// Whether a request with this command may carry `StringRules`.
    var storesString: Bool { changesBitmap || self == .load || self == .setIf || self == .upload }

    /// The length to which SETBIT or BITFIELD extends a string; 0 for other commands and invalid offsets.
    func bitmapEnd(count: Int, _ argument: (Int) -> UnsafeRawBufferPointer) -> Int {
        guard self == .bitfield else { return self == .setbit ? Self.end(ofBitsAt: argument(1), width: 1) : 0 }
        var end = 0
        for index in (0..<count).dropFirst().dropLast(2)
        where isWord(argument(index), "SET") || isWord(argument(index), "INCRBY") {
            let width = decimal(UnsafeRawBufferPointer(rebasing: argument(index + 1).dropFirst())) ?? 0
            end = max(end, Self.end(ofBitsAt: argument(index + 2), width: width))
        }
        return end
    }

    /// The byte offset after a field; the bit offset `#n` means `n * width`.
    private static func end(ofBitsAt text: UnsafeRawBufferPointer, width: Int64) -> Int {
        let isScaled = text.first == UInt8(ascii: "#")
        let number = decimal(UnsafeRawBufferPointer(rebasing: text.dropFirst(isScaled ? 1 : 0))) ?? -1
        guard (0..<1 << 32).contains(number), (1...64).contains(width) else { return 0 }
        return Int((isScaled ? number * width : number) + width + 7) / 8
    }
}
