import KVRequests

// An XREADGROUP that finds no entry changes no row, and the effect of a logged command must stay the same in all versions.
// An XCLAIM of an impossible id therefore follows it, which changes only the time at which the consumer was last seen.

extension RESPConnection {
    /// Names no reply slot, so the replies are dropped.
    private static let unansweredTag = UInt64.max

    /// Adds the requests that reset a consumer's idle time; none unless XREADGROUP asks only for new entries.
    static func noteConsumer(_ options: StreamReadOptions, _ arguments: Arguments, in batch: inout RequestBatch) {
        guard let group = options.group,
            options.keys.allSatisfy({ arguments[$0 + options.keys.count + 1].elementsEqual(">".utf8) })
        else { return }
        let rest = [Array(arguments[group + 1]), Array(arguments[group + 2]), Array("0".utf8), Array("0-0".utf8)]
        // Long names and many keys must not multiply the size of the command.
        let countMax = consumerNoteBytesMax / (rest[0].count + rest[1].count + 64)
        for key in options.keys.prefix(countMax) {
            batch.collection(.xclaim, [Array(arguments[key + 1])] + rest, tag: unansweredTag)
        }
    }

    private static let consumerNoteBytesMax = 256 << 10
}
