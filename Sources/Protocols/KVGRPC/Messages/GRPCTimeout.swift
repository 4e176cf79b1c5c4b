package import NIOCore

/// A valid `grpc-timeout`: one to eight digits and a unit.
package struct GRPCTimeout: Sendable {
    package let amount: TimeAmount

    /// The server's deadline, which is 10 % early because the client's timer started first.
    func end(from start: NIODeadline) -> NIODeadline { start + amount - .nanoseconds(amount.nanoseconds / 10) }

    package init?(_ text: String) {
        let digits = text.utf8.dropLast()
        guard let unit = text.utf8.last, (1...8).contains(digits.count),
            digits.allSatisfy({ (0x30...0x39).contains($0) }),
            let count = Int64(text.dropLast())
        else { return nil }
        switch unit {
        // Hours and minutes are capped at a day, so that the conversion to nanoseconds cannot overflow.
        case UInt8(ascii: "H"): amount = .hours(min(count, 24))
        case UInt8(ascii: "M"): amount = .minutes(min(count, 24 * 60))
        case UInt8(ascii: "S"): amount = .seconds(count)
        case UInt8(ascii: "m"): amount = .milliseconds(count)
        case UInt8(ascii: "u"): amount = .microseconds(count)
        case UInt8(ascii: "n"): amount = .nanoseconds(count)
        default: return nil
        }
    }
}
