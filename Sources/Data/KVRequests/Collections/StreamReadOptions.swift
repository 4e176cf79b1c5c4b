import KVBase

/// The arguments of XREAD or XREADGROUP; positions count from the first argument after the command's name.
///
/// Routing, permissions and the engine all use this parser, so they agree on which arguments are keys.
package struct StreamReadOptions {
    /// The indexes of the arguments that hold the keys.
    ///
    /// The stream id for the key at index `i` is the argument at `i + keys.count`.
    package private(set) var keys = 0..<0
    /// The index of the argument that holds the consumer group's name; the next argument holds the consumer's name.
    package private(set) var group: Int?
    /// The maximum number of entries to read from each stream.
    package private(set) var countMax = Int.max
    /// The value of BLOCK; 0 means no limit.
    package private(set) var blockMilliseconds: Int64?
    /// Whether delivered entries must be acknowledged; false if the command has the NOACK option.
    package private(set) var expectsAcknowledgement = true

    /// Parses the arguments of XREAD or XREADGROUP.
    ///
    /// - Throws: errors with the same messages as Redis. Sessions store these messages, so do not reword them.
    package init(
        _ command: CollectionCommand,
        count: Int,
        _ argument: (Int) -> UnsafeRawBufferPointer
    ) throws(ServiceError) {
        var index = 0
        func isOption(_ word: StaticString, values: Int) -> Bool {
            index + values < count && isWord(argument(index), word)
        }
        func requireGroupCommand(for option: String) throws(ServiceError) {
            guard command != .xreadgroup else { return }
            throw Self.refused("The \(option) option is only supported by XREADGROUP. You called XREAD instead.")
        }
        while !isOption("STREAMS", values: 1) {
            if isOption("BLOCK", values: 1) {
                blockMilliseconds = try Self.timeout(argument(index + 1))
                index += 2
            } else if isOption("COUNT", values: 1) {
                guard let number = decimal(argument(index + 1)) else {
                    throw ServiceError(.notAnInteger, "value is not an integer or out of range")
                }
                countMax = number > 0 ? Int(number) : .max
                index += 2
            } else if isOption("GROUP", values: 2) {
                try requireGroupCommand(for: "GROUP")
                group = index + 1
                index += 3
            } else if isOption("NOACK", values: 0) {
                try requireGroupCommand(for: "NOACK")
                expectsAcknowledgement = false
                index += 1
            } else {
                throw Self.refused("syntax error")
            }
        }
        let rest = count - index - 1
        guard rest.isMultiple(of: 2) else {
            throw Self.refused(
                "Unbalanced '\(command.name)' list of streams: for each stream key an ID or "
                    + "'\(command == .xreadgroup ? ">" : "$")' must be specified."
            )
        }
        guard command != .xreadgroup || group != nil else { throw Self.refused("Missing GROUP option for XREADGROUP") }
        keys = index + 1..<index + 1 + rest / 2
    }

    private static func timeout(_ text: UnsafeRawBufferPointer) throws(ServiceError) -> Int64 {
        guard let milliseconds = decimal(text) else { throw refused("timeout is not an integer or out of range") }
        guard milliseconds >= 0 else { throw refused("timeout is negative") }
        // Adding the current time must not overflow.
        guard milliseconds < .max - (1 << 42) else { throw refused("timeout is out of range") }
        return milliseconds
    }

    private static func refused(_ text: String) -> ServiceError { ServiceError(.badRequest, text) }
}
