import KVRequests

/// The arguments of a command that hold a whole value, and so may be longer than other arguments.
enum ValuePositions: Equatable, Sendable {
    case none
    /// This argument is written to the string at the first key.
    case string(at: Int)
    /// All arguments are pairs of a key and its string.
    case pairs
    /// The first argument counts the pairs that follow it.
    case countedPairs
    /// This argument is a result of DUMP, for the first key.
    case payload(at: Int)

    /// The position of the key whose new string is at `position`; nil if that argument is not a string's value.
    func key(ofValueAt position: Int, _ firstWords: ArraySlice<[UInt8]>) -> Int? {
        switch self {
        case .none, .payload: return nil
        case .string(let own): return position == own ? 1 : nil
        case .pairs: return position.isMultiple(of: 2) ? position - 1 : nil
        case .countedPairs:
            let pairCount = firstWords.dropFirst().first?.withUnsafeBytes { decimal($0) } ?? 0
            return position >= 3 && !position.isMultiple(of: 2) && position / 2 <= pairCount ? position - 1 : nil
        }
    }
}
