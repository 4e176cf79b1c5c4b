import KVBase
import KVRequests

/// The options of SET, GETEX and MSETEX; as in Redis, their syntax is checked before the expiry time is validated.
struct WriteOptions {
    /// The command whose options are parsed.
    enum Syntax {
        case set
        case getex
        case msetex
    }

    /// The unit of an expiry time, and whether the time is relative or absolute.
    enum Unit: Equatable {
        case seconds
        case milliseconds
        case unixSeconds
        case unixMilliseconds
    }

    var condition = Condition.none
    /// The comparison option (IFEQ, IFNE, IFDEQ or IFDNE) and its position; if it is repeated, the last one wins.
    var comparison: (kind: ValueComparison, index: Int)?
    var returnsPrevious = false
    var keepsExpiry = false
    var removesExpiry = false
    /// The expiry's unit and the position of its argument; if the option is repeated, the last one wins.
    var time: (unit: Unit, index: Int)?

    /// Parses the options, starting with the argument at `index`.
    init(_ arguments: Arguments, from index: Int, of syntax: Syntax) throws(RESPError) {
        let isSet = syntax != .getex
        var index = index
        while index < arguments.count {
            if isSet, arguments.matches(index, "NX"), condition != .present {
                condition = .absent
            } else if isSet, arguments.matches(index, "XX"), condition != .absent {
                condition = .present
            } else if syntax == .set, arguments.matches(index, "GET") {
                returnsPrevious = true
            } else if isSet, arguments.matches(index, "KEEPTTL"), time == nil {
                keepsExpiry = true
            } else if !isSet, arguments.matches(index, "PERSIST"), time == nil {
                removesExpiry = true
            } else if let unit = Self.unit(arguments, index), index + 1 < arguments.count, !keepsExpiry,
                !removesExpiry, time.map({ $0.unit == unit }) ?? true
            {
                index += 1
                time = (unit, index)
            } else if syntax == .set, let kind = ValueComparison(arguments[index]), index + 1 < arguments.count,
                condition == .none, comparison.map({ $0.kind == kind }) ?? true
            {
                // As in Redis, NX or XX may follow a comparison, but may not precede it.
                comparison = (kind, index)
                index += 1
            } else {
                throw .syntax
            }
            index += 1
        }
    }

    private static func unit(_ arguments: Arguments, _ index: Int) -> Unit? {
        if arguments.matches(index, "EX") { return .seconds }
        if arguments.matches(index, "PX") { return .milliseconds }
        if arguments.matches(index, "EXAT") { return .unixSeconds }
        return arguments.matches(index, "PXAT") ? .unixMilliseconds : nil
    }

    /// Validates the time argument, and returns the expiry.
    func expiry(_ arguments: Arguments, _ command: String, now: UInt64) throws(RESPError) -> Expiry {
        guard let (unit, index) = time else { return keepsExpiry ? .keep : .none }
        let number = try arguments.integer(index)
        let isSeconds = unit == .seconds || unit == .unixSeconds
        let (milliseconds, overflowed) = number.multipliedReportingOverflow(by: isSeconds ? 1_000 : 1)
        guard number > 0, !overflowed else { throw .invalidExpire(command) }
        if unit == .unixSeconds || unit == .unixMilliseconds { return .at(milliseconds: UInt64(milliseconds)) }
        let (_, isTooLate) = milliseconds.addingReportingOverflow(Int64(clamping: now))
        guard !isTooLate else { throw .invalidExpire(command) }
        return .after(milliseconds: UInt64(milliseconds))
    }
}
