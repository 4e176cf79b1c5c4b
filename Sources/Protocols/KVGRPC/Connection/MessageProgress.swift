/// Tracks message boundaries in a call's input; each message has a five-byte prefix with a flag and its length.
struct MessageProgress {
    private var header: UInt64 = 0
    private var headerCount = 0
    private var left = 0
    /// The largest length seen in a message prefix.
    private(set) var longest = 0
    /// The number of complete messages.
    private(set) var count = 0
    private(set) var hasBegun = false

    /// Whether a message is partly received.
    var isInside: Bool { headerCount > 0 }

    mutating func take(_ bytes: some Collection<UInt8>) {
        var rest = bytes[...]
        if !rest.isEmpty { hasBegun = true }
        while !rest.isEmpty {
            if headerCount < 5 {
                guard let byte = rest.popFirst() else { return }
                header = header << 8 | UInt64(byte)
                headerCount += 1
                if headerCount == 5 {
                    left = Int(header & 0xffff_ffff)
                    longest = max(longest, left)
                }
            } else {
                let taken = min(left, rest.count)
                rest = rest.dropFirst(taken)
                left -= taken
            }
            if headerCount == 5, left == 0 { (header, headerCount, count) = (0, 0, count + 1) }
        }
    }
}
