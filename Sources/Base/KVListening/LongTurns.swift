/// Keeps the longest recent turn for each cause, and decides which turns to log.
package struct LongTurns: Sendable {
    /// A turn counts as long from this processor time on.
    package static let nanosecondsMin: UInt64 = 50_000_000
    private static let logIntervalSeconds: UInt64 = 10

    private var minute: UInt64 = 0
    /// The longest turn of each cause in `minute`, and in the minute before it.
    private var present = TurnWork.allCases.map { _ in UInt64(0) }
    private var previous = TurnWork.allCases.map { _ in UInt64(0) }
    private var counts = TurnWork.allCases.map { _ in UInt64(0) }
    private var logged: (second: UInt64, nanoseconds: UInt64)?

    package init() {}

    /// Records a turn, and returns whether it deserves a log line.
    package mutating func note(_ turn: MeasuredTurn, inSecond second: UInt64) -> Bool {
        advance(toSecond: second)
        present[turn.cause.rawValue] = max(present[turn.cause.rawValue], turn.nanoseconds)
        guard turn.nanoseconds >= Self.nanosecondsMin else { return false }
        counts[turn.cause.rawValue] += 1
        if let logged, second < logged.second + Self.logIntervalSeconds, turn.nanoseconds < 2 * logged.nanoseconds {
            return false
        }
        logged = (second, turn.nanoseconds)
        return true
    }

    /// The longest turn of this minute and the previous one, in nanoseconds.
    package mutating func longest(of cause: TurnWork, inSecond second: UInt64) -> UInt64 {
        advance(toSecond: second)
        return max(present[cause.rawValue], previous[cause.rawValue])
    }

    package func count(of cause: TurnWork) -> UInt64 { counts[cause.rawValue] }

    private mutating func advance(toSecond second: UInt64) {
        guard second / 60 > minute else { return }
        let none = present.map { _ in UInt64(0) }
        (previous, present, minute) = (second / 60 == minute + 1 ? present : none, none, second / 60)
    }
}
