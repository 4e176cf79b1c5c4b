import KVBase
import KVRedisFormat
import KVRequests

/// Decides how a long argument is read.
enum ArgumentRoute: Equatable {
    /// The argument stays in the input buffer, like a short one.
    case buffer
    case upload(ValuePlace)
    /// The payload of RESTORE, which takes the other route unless it holds a long string or a large collection.
    indirect case payload(ValuePlace, otherwise: ArgumentRoute)
    /// The command is skipped; the string says which limit the argument exceeds.
    case refuse(String)

    /// The role of a string's value in its command.
    struct ValuePlace: Equatable {
        /// The writing command's index in the table.
        let command: Int
        /// The position of that command's name, which is not 0 inside KV.SESSION DO.
        let namePosition: Int
        let keyPosition: Int
    }

    /// How many of a command's first words the decision needs.
    static let headCount = 7
    private static let sessionWordCount = 5

    /// Routes the argument at `position` of the command that begins with `head`; nil for `policy` rules out uploads.
    init(length: Int, at position: Int, after head: [[UInt8]], _ shared: RESPShared, policy: StringPolicy?) {
        func command(at position: Int) -> (index: Int, entry: Command)? {
            guard position < head.count else { return nil }
            return head[position].withUnsafeBytes(shared.table.find).map { ($0, shared.table.commands[$0]) }
        }
        let isInSession =
            head.count > Self.sessionWordCount && command(at: 0)?.entry.name == "kv.session"
            && head[1].withUnsafeBytes { isWord($0, "DO") }
        let start = isInSession ? Self.sessionWordCount : 0
        let (found, limits) = (command(at: start), shared.limits)
        if let found, let key = found.entry.values.key(ofValueAt: position - start, head.dropFirst(start)) {
            let place = ValuePlace(command: found.index, namePosition: start, keyPosition: start + key)
            self =
                Self.refusal(ofLength: length, over: limits.stringBytesMax, raisableTo: Limits.stringBytesMax)
                ?? (policy?.prefersUpload(ofLength: length) == true ? .upload(place) : .buffer)
        } else if let found, found.entry.values == .payload(at: position - start) {
            let isTooLong = length > RestoreLimits(shared).bufferedBytesMax
            self = isTooLong ? .refuse(ServiceError(DumpPayload.Failure.tooLarge).message) : .buffer
            if policy != nil, length >= StringPayloadReader.headBytesMax {
                let place = ValuePlace(command: found.index, namePosition: start, keyPosition: start + 1)
                self = .payload(place, otherwise: self)
            }
        } else if found?.entry.name == "xload", length <= Limits.valueBytesMax {
            self = .buffer
        } else if found?.entry.flags.contains(.script) == true {
            let bytesMax = max(limits.valueBytesMax, shared.settings.argumentBytesMax)
            let excess = "an argument of \(length) bytes is over the limit of \(bytesMax) bytes"
            self =
                Self.refusal(ofLength: length, over: limits.stringBytesMax, raisableTo: Limits.stringBytesMax)
                ?? (length > bytesMax ? .refuse("\(excess); raise limits.atomic_bytes, or use SET") : .buffer)
        } else {
            self =
                Self.refusal(ofLength: length, over: limits.valueBytesMax, raisableTo: Limits.valueBytesMax) ?? .buffer
        }
    }

    private static func refusal(ofLength length: Int, over limit: Int, raisableTo ceiling: Int) -> ArgumentRoute? {
        guard length > limit else { return nil }
        let excess = "an argument of \(length) bytes is over"
        guard length > ceiling else {
            return .refuse("\(excess) limits.value_bytes (\(limit)); raise that setting, or split the value")
        }
        return .refuse("\(excess) the limit of \(limit) bytes; only a string's value may be longer, so split the value")
    }
}
