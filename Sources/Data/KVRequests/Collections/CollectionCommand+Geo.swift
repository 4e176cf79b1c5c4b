import KVBase

extension CollectionCommand {
    /// Whether it treats a sorted set as places.
    package var isGeo: Bool { (Self.geoadd.rawValue...Self.georadiusbymemberRO.rawValue).contains(rawValue) }

    /// The command that gives the same reply to these arguments without going through the log, or else this command.
    package func readOnlyForm(count: Int, _ argument: (Int) -> UnsafeRawBufferPointer) -> CollectionCommand {
        guard keyLayout == .radius, radiusDestination(count: count, argument) == nil else { return self }
        return self == .georadius ? .georadiusRO : .georadiusbymemberRO
    }

    /// The position of the key after the last STORE or STOREDIST of GEORADIUS or GEORADIUSBYMEMBER.
    func radiusDestination(count: Int, _ argument: (Int) -> UnsafeRawBufferPointer) -> Int? {
        // Options follow the required arguments, one of which may be a member named "store".
        var (index, destination): (Int, Int?) = (-arity - 1, nil)
        while index + 1 < count {
            if isWord(argument(index), "STORE") || isWord(argument(index), "STOREDIST") {
                index += 1
                destination = index
            }
            index += 1
        }
        return destination
    }
}
