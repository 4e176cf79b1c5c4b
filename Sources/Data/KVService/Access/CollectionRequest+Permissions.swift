import KVBase
package import KVRequests

extension CollectionCommand {
    /// Whether a write command with one key only reads that key, as BITFIELD does with nothing but GET.
    package func onlyReadsKey(count: Int, _ argument: (Int) -> UnsafeRawBufferPointer) -> Bool {
        guard self == .hgetex else { return changesNothing(count: count, argument) }
        // Options stand before FIELDS, or after the counted fields.
        return count > 2 && isWord(argument(1), "FIELDS") && decimal(argument(2)) == Int64(count - 3)
    }
}

extension CollectionRequest {
    /// Whether the principal may run the command on all its keys.
    func isAllowed(to principal: Principal) -> Bool {
        // If the only key has every permission that the command could need, the other arguments do not matter.
        var reader = ByteReader(encodedArguments)
        if command.keyLayout == .first, let key = try? reader.readLengthPrefixed(),
            principal.mayDo(command.isWrite ? .all : .read, with: key)
        {
            return true
        }
        let arguments = arguments
        let keys = command.keyIndices(count: arguments.count) { arguments[$0] }
        let mayUseKeys = keys.enumerated().allSatisfy { position, index in
            principal.mayDo(permissions(forKey: position, arguments), with: arguments[index])
        }
        guard mayUseKeys, hasKeyPatterns else { return mayUseKeys }
        // Check the part of each pattern before the `*`, because every key that the pattern produces has that prefix.
        return SortKeys(count: arguments.count) { arguments[$0] }.patterns.allSatisfy { index in
            guard let star = arguments[index].firstIndex(of: UInt8(ascii: "*")) else { return true }
            return principal.mayDo(.read, with: UnsafeRawBufferPointer(rebasing: arguments[index][..<star]))
        }
    }

    private func permissions(forKey position: Int, _ arguments: [UnsafeRawBufferPointer]) -> Permissions {
        guard command.isWrite, !command.onlyReadsKey(count: arguments.count, { arguments[$0] }) else { return .read }
        if command.storesInFirstKey { return position == 0 ? .write : .read }
        if command.keyLayout == .sort || command.keyLayout == .radius { return position == 0 ? .read : .write }
        if command.mergesIntoFirstKey { return position == 0 ? .all : .read }
        if command.keyLayout == .firstTwo, position == 1 { return .write }
        // With INCR among its options, ZADD returns the score.
        let returnsScore =
            command == .zadd
            && arguments.dropFirst().prefix { decimal($0) == nil }.contains {
                isWord($0, "INCR")
            }
        return command.revealsContent || returnsScore ? .all : .write
    }
}
