import KVService

/// Programs that wait for their turn at the leader.
///
/// While the lane has programs, the leader logs no other writes. Once the log is applied, a worker runs the programs on exactly
/// the state that their entry will meet. The waiting writes follow that entry, so neither kind can starve the other.
struct Lane {
    static let countMax = 4_096
    static let bytesMax = 64 << 20

    private var waiting: [HeldRequest] = []
    private var waitingBytes = 0
    /// Entries of the sweeper that would have spoiled the running round.
    private var postponed: [[UInt8]] = []
    private(set) var isRunning = false

    var hasWaiting: Bool { !waiting.isEmpty }
    var holdsWrites: Bool { isRunning || hasWaiting }

    /// Queues a program, or refuses it if the lane is full.
    mutating func add(_ program: HeldRequest) {
        guard waiting.count < Self.countMax, waitingBytes + program.bytes.count <= Self.bytesMax else {
            let text =
                "\(waiting.count) scripts or requests over several slots are already waiting; try again, or reduce the load"
            return program.origin.fail(ServiceError(.overloaded, text))
        }
        waiting.append(program)
        waitingBytes += program.bytes.count
    }

    mutating func takeWaiting() -> [HeldRequest] {
        defer { (waiting, waitingBytes) = ([], 0) }
        return waiting
    }

    mutating func beginRound() { isRunning = true }

    /// Ends the round, puts the programs that did not get to run back in front, and returns the postponed entries.
    mutating func endRound(unfinished: some Collection<HeldRequest>) -> [[UInt8]] {
        isRunning = false
        waiting.insert(contentsOf: unfinished, at: 0)
        waitingBytes += unfinished.reduce(0) { $0 + $1.bytes.count }
        defer { postponed = [] }
        return postponed
    }

    /// Keeps the entries of one sweep; later sweeps find the same rows again.
    mutating func postpone(_ payload: [UInt8]) { if postponed.count < 2 { postponed.append(payload) } }

    /// Refuses the programs whose time is up; they have not run.
    mutating func expire(at now: UInt64) {
        guard let first = waiting.first, first.origin.deadline <= now else { return }
        for program in takeWaiting() {
            if program.origin.deadline > now {
                add(program)
            } else {
                program.origin.fail(ServiceError(.overloaded, "the request did not get its turn in time; try again"))
            }
        }
    }
}
