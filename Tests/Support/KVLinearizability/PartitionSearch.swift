/// Searches for an order of one key's operations that respects real time and the model.
///
/// It is Wing and Gong's search with Lowe's cache ("Testing for linearizability", 2017), and three safe pruning rules:
///
/// 1. A read that matches the current state is taken immediately, since delaying it cannot help. This does not apply to
/// a write without effect, which may be needed later.
/// 2. An operation with an unknown outcome is skipped if it would change nothing.
/// 3. Of identical calls with unknown outcomes, the earliest is taken first, since it can replace any later one.
///
/// The search succeeds once every completed operation is placed.
struct PartitionSearch<Model: SequentialModel> {
    enum Verdict {
        case linearizable
        /// The longest order found, as indexes of operations, and the state after it.
        case violation(order: [Int], state: Model.State)
        /// More than `configurationsMax` configurations were seen.
        case gaveUp
    }

    private struct Step {
        let operation: Int
        let stateBefore: Int
        let isForced: Bool
    }

    private let model: Model
    private let operations: [HistoryOperation<Model.Call, Model.Result>]
    private var events: EventList
    private var states: [Model.State]
    private var numberOf: [Model.State: Int]
    private var cache: ConfigurationCache
    private var bits: [UInt64]
    private var hash: UInt64 = 0
    private var stack: [Step] = []
    private var completedLeft: Int
    private var fewestLeft: Int
    private var bestOrder: [Int] = []
    private var bestState = 0
    /// Maps each operation with an unknown outcome to the previous such operation that made the same call.
    private let duplicateBefore: [Int?]

    /// `operations` must be on one key, be sorted by invocation time, and exclude failed operations.
    init(_ model: Model, _ operations: [HistoryOperation<Model.Call, Model.Result>]) {
        self.model = model
        self.operations = operations
        events = EventList(intervals: operations.map { ($0.invokedAt, $0.completedAt) })
        states = [model.initial]
        numberOf = [model.initial: 0]
        let words = (operations.count + 63) / 64
        cache = ConfigurationCache(bitWords: words)
        bits = [UInt64](repeating: 0, count: words)
        completedLeft = operations.count { $0.completedAt != nil }
        fewestLeft = completedLeft
        var latest: [Model.Call: Int] = [:]
        duplicateBefore = operations.enumerated().map { index, operation in
            guard operation.completedAt == nil else { return nil }
            defer { latest[operation.call] = index }
            return latest[operation.call]
        }
    }

    mutating func run(configurationsMax: Int) -> Verdict {
        var state = 0
        var position = events.after(EventList.head)
        var isNewNode = true
        while completedLeft > 0 {
            guard cache.count <= configurationsMax else { return .gaveUp }
            if isNewNode, let operation = firstRead(in: state) {
                push(Step(operation: operation, stateBefore: state, isForced: true))
                note(state)
                position = events.after(EventList.head)
                continue
            }
            isNewNode = false
            if let operation = events.invocation(at: position) {
                if let following = take(operation, in: state) {
                    push(Step(operation: operation, stateBefore: state, isForced: false))
                    state = following
                    note(state)
                    position = events.after(EventList.head)
                    isNewNode = true
                } else {
                    position = events.after(position)
                }
                continue
            }
            // The search has reached the completion of an operation that has not been linearized yet, so backtrack.
            var undone: Step?
            while let step = stack.popLast() {
                undo(step)
                state = step.stateBefore
                if !step.isForced {
                    undone = step
                    break
                }
            }
            guard let undone else { return .violation(order: bestOrder, state: states[bestState]) }
            position = events.after(events.position(of: undone.operation))
        }
        return .linearizable
    }

    /// Finds a read that can be linearized next and leaves the model's state unchanged.
    private func firstRead(in state: Int) -> Int? {
        var position = events.after(EventList.head)
        while let operation = events.invocation(at: position) {
            if let result = operations[operation].result, model.isRead(operations[operation].call, result),
                model.step(states[state], operations[operation].call, result) == states[state]
            {
                return operation
            }
            position = events.after(position)
        }
        return nil
    }

    /// The index of the state after `operation`; nil if the model rejects it, or the configuration was already visited.
    private mutating func take(_ operation: Int, in state: Int) -> Int? {
        let isUnknown = operations[operation].completedAt == nil
        if isUnknown, let duplicate = duplicateBefore[operation], !contains(duplicate) { return nil }
        guard let next = model.step(states[state], operations[operation].call, operations[operation].result) else {
            return nil
        }
        if isUnknown, next == states[state] { return nil }
        let following = number(of: next)
        toggle(operation)
        let isNew = cache.insert(bits: bits, hash: hash, state: following)
        toggle(operation)
        return isNew ? following : nil
    }

    private mutating func number(of state: Model.State) -> Int {
        if let number = numberOf[state] { return number }
        states.append(state)
        numberOf[state] = states.count - 1
        return states.count - 1
    }

    private mutating func push(_ step: Step) {
        stack.append(step)
        toggle(step.operation)
        events.remove(step.operation)
        if operations[step.operation].completedAt != nil { completedLeft -= 1 }
    }

    private mutating func undo(_ step: Step) {
        toggle(step.operation)
        events.restore(step.operation)
        if operations[step.operation].completedAt != nil { completedLeft += 1 }
    }

    private mutating func note(_ state: Int) {
        guard completedLeft < fewestLeft else { return }
        fewestLeft = completedLeft
        bestOrder = stack.map(\.operation)
        bestState = state
    }

    private func contains(_ operation: Int) -> Bool { bits[operation / 64] & (1 << UInt64(operation % 64)) != 0 }

    private mutating func toggle(_ operation: Int) {
        bits[operation / 64] ^= 1 << UInt64(operation % 64)
        hash ^= ConfigurationCache.mix(UInt64(operation) + 0x9E37_79B9_7F4A_7C15)
    }
}
