import KVBase

/// Decides which of a client's requests carry `StringRules`, and so may store their strings in pages.
package struct StringPolicy: Sendable {
    package let rules: StringRules
    /// The secret that the references to this client's uploads contain; 0 if the client has none.
    package var uploadOwner: UInt64 = 0

    package init(_ rules: StringRules) { self.rules = rules }

    /// Whether a value of this length should be sent as an upload, instead of inside its request.
    package func prefersUpload(ofLength length: Int) -> Bool { length > rules.pageSize.wholeTransferBytesMax }
}

extension RequestBatch {
    /// Gives the last request the rules for strings, if it needs them; `value` is the request's value.
    @inline(never)
    mutating func addStringRules(forValue value: UnsafeRawBufferPointer) {
        guard let strings else { return }
        if strings.uploadOwner != 0, UploadedValue(value)?.belongs(to: strings.uploadOwner) == true {
            return addToLast(strings.rules, flags: [.paged, .uploaded])
        }
        guard items[items.count - 1].operation != .put || value.count > strings.rules.pageSize.wholeInRowBytesMax
        else { return }
        // The cluster's own keys outlast FLUSHALL, which deletes all pages.
        if let last = items.last, last.operation == .put, value.count <= Limits.valueBytesMax,
            bytes.withUnsafeBytes({ (try? Request(last.request(in: $0))).map { Database(of: $0.key) } }) == .system
        {
            return
        }
        addToLast(strings.rules, flags: .paged)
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
        addToLast(strings.rules, flags: .paged)
    }
}

extension CollectionCommand {
    /// Whether a request with this command may carry `StringRules`.
    var storesString: Bool { changesBitmap || self == .load || self == .setIf || self == .upload }
}
