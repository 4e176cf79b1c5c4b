/// A single-threaded event queue in virtual time.
///
/// 1. Each scheduler keeps its jobs in order, and has one event in the queue while it has jobs.
/// 2. `step` advances the time to the earliest event and runs it. The seed breaks ties.
/// 3. Nothing else happens, so a run depends only on its seed and inputs.
///
/// A `SimulatedDomain` represents one process of a node. Killing it stops its schedulers and pools permanently; a
/// restart creates a new domain.
// SENDABLE: the simulator runs in one thread.
package final class SimulatedWorld: @unchecked Sendable {
    /// The virtual time in nanoseconds since the start of the world.
    package private(set) var now: UInt64 = 0
    package let randomness: SeededRandomness
    package private(set) var stepCount = 0
    /// The scheduler or pool whose job runs now.
    fileprivate(set) var current: AnyObject?

    /// The virtual nanoseconds that `charge` counts for each byte and each key.
    package var workCost: (byte: UInt64, key: UInt64) = (0, 0)

    private var heap: [Event] = []
    private var nextSequence: UInt64 = 0
    private var hasEnded = false

    /// Keeps the current scheduler busy for as long as its job needs for this work.
    package func charge(bytes: Int = 0, keys: Int = 0) {
        let nanoseconds = UInt64(bytes) * workCost.byte + UInt64(keys) * workCost.key
        if nanoseconds > 0 { (current as? SimulatedScheduler)?.charge(nanoseconds: nanoseconds) }
    }

    package init(seed: UInt64) {
        randomness = SeededRandomness(seed: seed)
    }

    package var pendingCount: Int { heap.count }

    /// When the next event is due, or nil if none waits.
    package var nextEventTime: UInt64? { heap.first?.time }

    package func makeScheduler(_ name: String, in domain: SimulatedDomain) -> SimulatedScheduler {
        SimulatedScheduler(name: name, world: self, domain: domain)
    }

    /// Creates a worker pool in `domain`, whose jobs run one at a time but in any order.
    package func makeWorkerPool(_ name: String, in domain: SimulatedDomain) -> SimulatedWorkerPool {
        SimulatedWorkerPool(name: name, world: self, domain: domain)
    }

    /// Runs `body` after `nanoseconds` of virtual time, outside any scheduler.
    ///
    /// The simulated network and the tests themselves use this method.
    package func after(_ nanoseconds: UInt64, _ body: @escaping () -> Void) {
        push(at: now &+ nanoseconds, body)
    }

    /// Runs the earliest event.
    ///
    /// Returns false if none waits.
    @discardableResult
    package func step() -> Bool {
        guard let event = pop() else { return false }
        precondition(event.time >= now, "time would go back from \(now) to \(event.time)")
        now = event.time
        stepCount += 1
        event.body()
        return true
    }

    /// Runs all events that are due within `duration`.
    package func run(for duration: Duration) {
        run(until: now + UInt64(duration / .nanoseconds(1)))
    }

    /// Runs every event that is due at or before the virtual time `end`, and then advances the clock to that time.
    package func run(until end: UInt64) {
        while let time = nextEventTime, time <= end { step() }
        now = max(now, end)
    }

    /// Runs until `condition` holds, checking it before each event.
    /// - Returns: false if the queue empties or `stepsMax` events run first.
    package func run(stepsMax: Int = 1_000_000, until condition: () -> Bool) -> Bool {
        for _ in 0..<stepsMax {
            if condition() { return true }
            if !step() { break }
        }
        return condition()
    }

    /// Runs events until the queue is empty or `stepsMax` events have run.
    ///
    /// Returns whether the queue is empty.
    @discardableResult
    package func runUntilIdle(stepsMax: Int = 1_000_000) -> Bool {
        run(stepsMax: stepsMax) { heap.isEmpty }
    }

    /// Discards all pending events, and releases the objects that they hold.
    package func end() {
        hasEnded = true
        heap = []
    }

    func push(at time: UInt64, _ body: @escaping () -> Void) {
        if hasEnded { return }
        heap.append(Event(time: time, tieBreak: randomness.next(), sequence: nextSequence, body: body))
        nextSequence += 1
        var index = heap.count - 1
        while index > 0 {
            let parent = (index - 1) / 2
            guard heap[index].isBefore(heap[parent]) else { break }
            heap.swapAt(index, parent)
            index = parent
        }
    }

    func runAsCurrent(_ owner: AnyObject, _ job: () -> Void) {
        let outer = current
        current = owner
        job()
        current = outer
    }

    private func pop() -> Event? {
        guard let first = heap.first else { return nil }
        let last = heap.removeLast()
        guard !heap.isEmpty else { return first }
        heap[0] = last
        var index = 0
        while true {
            var least = index
            for child in [2 * index + 1, 2 * index + 2] where child < heap.count && heap[child].isBefore(heap[least]) {
                least = child
            }
            if least == index { return first }
            heap.swapAt(index, least)
            index = least
        }
    }

    private struct Event {
        let time: UInt64
        let tieBreak: UInt64
        let sequence: UInt64
        let body: () -> Void

        func isBefore(_ other: Event) -> Bool {
            if time != other.time { return time < other.time }
            return tieBreak != other.tieBreak ? tieBreak < other.tieBreak : sequence < other.sequence
        }
    }
}

/// One process of a node, from its start until it crashes.
// SENDABLE: the simulator runs in one thread.
package final class SimulatedDomain: @unchecked Sendable {
    package let name: String
    package private(set) var isAlive = true
    /// Whether the process is suspended, as by SIGSTOP; its jobs wait until it resumes.
    package private(set) var isPaused = false
    private var waiting: [() -> Void] = []
    private var schedulers: [SimulatedScheduler] = []

    package init(_ name: String) {
        self.name = name
    }

    /// Kills the process; its pending jobs and timers never run.
    package func kill() {
        isAlive = false
        waiting = []
        // Queued jobs form reference cycles with their schedulers.
        let ended = schedulers
        schedulers = []
        for scheduler in ended { scheduler.dropJobs() }
    }

    func add(_ scheduler: SimulatedScheduler) { schedulers.append(scheduler) }

    /// Suspends the process; none of its jobs run until `resume()` is called.
    package func pause() {
        isPaused = true
    }

    /// Resumes the process, starting with the jobs that were held back.
    package func resume() {
        isPaused = false
        let held = waiting
        waiting = []
        for body in held { body() }
    }

    /// Whether an event may run now.
    ///
    /// If the domain is paused, the method returns false and saves the closure `again`, which runs when the domain
    /// resumes.
    func admits(again: @escaping () -> Void) -> Bool {
        guard isAlive else { return false }
        guard isPaused else { return true }
        waiting.append(again)
        return false
    }
}
