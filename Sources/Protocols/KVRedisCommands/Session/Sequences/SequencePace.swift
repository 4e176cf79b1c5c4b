/// Keeps a connection whose sequences stop early from sending the same commands again and again.
struct SequencePace {
    private static let lengths = 64...4_096
    private static let pauseMax = 64

    /// How many commands the next sequence may have.
    private(set) var lengthMax = SequencePace.lengths.upperBound
    /// How many further steps take the ordinary paths.
    private var pause = 0
    private var nextPause = 0
    /// For how many further steps the coordinator gets only the commands that need it.
    private var optionalPause = 0

    var mayBeOptional: Bool { optionalPause == 0 }

    /// Counts a step, and returns whether it may be a sequence.
    mutating func beginStep() -> Bool {
        defer { (pause, optionalPause) = (max(0, pause - 1), max(0, optionalPause - 1)) }
        return pause == 0
    }

    mutating func noteSequence(sent: Int, answered: Int) {
        adaptLength(sent: sent, answered: answered)
        if answered < min(sent, 2) {
            (pause, nextPause) = (nextPause, min(Self.pauseMax, 2 * nextPause + 2))
        } else {
            nextPause = 0
        }
    }

    /// Notes a sequence that the coordinator could decline; it was futile unless it has replaced over `waitsMax` waits.
    mutating func noteOptionalSequence(sent: Int, answered: Int, waitsMax: Int) {
        adaptLength(sent: sent, answered: answered)
        if answered < sent, answered <= waitsMax { optionalPause = Self.pauseMax }
    }

    private mutating func adaptLength(sent: Int, answered: Int) {
        let length = answered == sent ? 4 * lengthMax : 2 * answered
        lengthMax = min(max(length, Self.lengths.lowerBound), Self.lengths.upperBound)
    }
}
