import DequeModule
import KVBase

/// Reads that wait until a log index is applied.
///
/// The ready reads are always at the front, so finding them takes no longer if the replica is far behind.
struct ApplyWaiters<Read> {
    private(set) var all: Deque<(index: LogIndex, read: Read)> = []

    /// Adds a read behind those with the same or a lower index; read indexes arrive almost in order.
    mutating func add(_ read: Read, at index: LogIndex) {
        var position = all.count
        while position > 0, all[position - 1].index > index { position -= 1 }
        all.insert((index, read), at: position)
    }

    /// Lets `change` modify the last read that waits for `index`, and returns its result; false if there is none.
    mutating func changeLast(at index: LogIndex, _ change: (inout Read) -> Bool) -> Bool {
        var position = all.count - 1
        while position >= 0, all[position].index > index { position -= 1 }
        return position >= 0 && all[position].index == index && change(&all[position].read)
    }

    /// Returns a read that `takeReady` has handed out to the front.
    mutating func putBack(_ read: Read, at index: LogIndex) { all.prepend((index, read)) }

    mutating func takeReady(applied: LogIndex) -> Read? {
        guard !all.isEmpty, all[0].index <= applied else { return nil }
        return all.removeFirst().read
    }

    mutating func take(where isTaken: (Read) -> Bool) -> [Read] {
        guard all.contains(where: { isTaken($0.read) }) else { return [] }
        var taken: [Read] = []
        for waiter in exchange(&all, with: []) {
            if isTaken(waiter.read) { taken.append(waiter.read) } else { all.append(waiter) }
        }
        return taken
    }
}
