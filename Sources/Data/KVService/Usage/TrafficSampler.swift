import KVBase
package import KVRequests
import Synchronization

/// Samples the requests that clients send to this node, to find hot keys.
///
/// Each request is chosen independently of all others, so no pattern in a pipeline can hide or inflate a key. A batch
/// without a sample costs one subtraction and one branch. A forwarded request counts only once, at the node that
/// received it from the client.
///
/// Thread-safe.
package final class TrafficSampler: Sendable {
    private struct State {
        var dice: Dice
        var log: SampleLog
        var programs: (any ProgramRunner)?
    }

    /// One request in this many is sampled, on average.
    package static let interval = 1 << Dice.intervalBits
    /// The most keys sampled from one request, so that one transaction cannot displace all other samples.
    private static let keysPerRequestMax = 16
    private static let clientNameBytesMax = 64

    /// The position of the next sample among the coming requests, counted from 1.
    private let countdown: Atomic<Int>
    private let state: Mutex<State>
    private let now: @Sendable () -> UInt64

    /// `now` returns monotonic nanoseconds.
    package init(seed: UInt64, now: @escaping @Sendable () -> UInt64) {
        var dice = Dice(seed: seed)
        countdown = Atomic(dice.gap())
        state = Mutex(State(dice: dice, log: SampleLog(at: now())))
        self.now = now
    }

    /// The samples so far; copying them is cheap.
    package var log: SampleLog { state.withLock { $0.log } }

    /// Sets the source of the keys that scripts declare.
    package func setProgramRunner(_ runner: any ProgramRunner) { state.withLock { $0.programs = runner } }

    @inline(__always)
    package func offer(_ batch: borrowing RequestBatch, from client: () -> ClientLabel) {
        let (before, after) = countdown.wrappingSubtract(batch.items.count, ordering: .relaxed)
        if after <= 0 { sample(batch, at: before, from: client()) }
    }

    /// Offers a blocking command, which counts for each key that it waits for.
    package func offer(_ request: BlockingRequest, from client: () -> ClientLabel) {
        let (before, after) = countdown.wrappingSubtract(request.sources.count, ordering: .relaxed)
        guard after <= 0 else { return }
        sample(among: request.sources.count, at: before, from: client()) { index, sample, state in
            request.sources[index].take.withUnsafeBytes { Self.record($0, sample, in: &state) }
        }
    }

    /// Offers a read of many keys, such as a page of a listing, which counts only for its client.
    package func offerScan(from client: () -> ClientLabel) {
        let (before, after) = countdown.wrappingSubtract(1, ordering: .relaxed)
        guard after <= 0 else { return }
        sample(among: 1, at: before, from: client()) { _, sample, state in state.log.append(sample, key: nil) }
    }

    @inline(never)
    private func sample(_ batch: borrowing RequestBatch, at position: Int, from client: ClientLabel) {
        let items = batch.items
        batch.bytes.withUnsafeBytes { bytes in
            sample(among: items.count, at: position, from: client) { index, sample, state in
                let request = bytes[Int(items[index].offset)...].prefix(Int(items[index].length))
                Self.record(UnsafeRawBufferPointer(rebasing: request), sample, in: &state)
            }
        }
    }

    /// Calls `record` with the index of each chosen request, and restarts the countdown.
    ///
    /// `position` is below 1 if another thread is taking a sample. In that case a new gap is drawn, which causes no
    /// bias because the distribution of gaps is memoryless.
    private func sample(
        among count: Int,
        at position: Int,
        from client: ClientLabel,
        _ record: (Int, SampleLog.Sample, inout State) -> Void
    ) {
        var sample = SampleLog.Sample(at: now(), from: client)
        if client.name.utf8.count > Self.clientNameBytesMax {
            sample.client.name = String(decoding: client.name.utf8.prefix(Self.clientNameBytesMax), as: UTF8.self)
        }
        state.withLock { state in
            var position = position > 0 ? position : state.dice.gap()
            while position <= count {
                record(position - 1, sample, &state)
                position += state.dice.gap()
            }
            countdown.store(position - count, ordering: .relaxed)
        }
    }

    private static func record(_ request: UnsafeRawBufferPointer, _ sample: SampleLog.Sample, in state: inout State) {
        var (sample, count, programs) = (sample, 0, state.programs)
        Request.forEachAccess(in: request, programs) { _, _ in count += 1 }
        // Sample every nth key from a random start, which gives each key the same chance.
        sample.weight = max(1, (count + keysPerRequestMax - 1) / keysPerRequestMax)
        var skips = sample.weight > 1 ? Int(state.dice.next() % UInt64(sample.weight)) : 0
        Request.forEachAccess(in: request, programs) { key, isWrite in
            guard skips == 0 else {
                skips -= 1
                return
            }
            (sample.isWrite, skips) = (isWrite, sample.weight - 1)
            state.log.append(sample, key: key.flatMap { Database(of: $0) == .system ? nil : $0 })
        }
    }
}

/// The sampler's own random number generator (SplitMix64).
///
/// Drawing from the node's generator instead would change the run that each simulation seed produces.
private struct Dice {
    static let intervalBits = 6

    var seed: UInt64

    mutating func next() -> UInt64 {
        seed &+= 0x9e37_79b9_7f4a_7c15
        var mixed = (seed ^ (seed >> 30)) &* 0xbf58_476d_1ce4_e5b9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94d0_49bb_1331_11eb
        return mixed ^ (mixed >> 31)
    }

    /// The number of requests up to and including the next sample, which is geometrically distributed.
    mutating func gap() -> Int {
        var gap = 1
        while true {
            // Each bit represents one request. After the ANDs, it is still set with the sampling probability.
            var chosen = UInt64.max
            for _ in 0..<Self.intervalBits { chosen &= next() }
            gap += chosen.trailingZeroBitCount
            if chosen != 0 { return gap }
        }
    }
}

extension Request {
    /// Visits each use of a key in an encoded request; the key is nil for an operation without one.
    fileprivate static func forEachAccess(
        in bytes: UnsafeRawBufferPointer,
        _ programs: (any ProgramRunner)?,
        _ body: (_ key: UnsafeRawBufferPointer?, _ isWrite: Bool) -> Void
    ) {
        guard let request = try? Request(bytes, from: .logged) else { return }
        let isWrite = request.operation.isWrite
        switch request.body {
        case .get, .head, .put, .delete, .expire, .increment, .append, .setRange, .addDecimal:
            body(request.key, isWrite)
        case .rename(let destination, let options):
            body(request.key, !options.contains(.keepsSource))
            body(destination, true)
        case .collection(let collection): collection.forEachKey(first: request.key) { body($0, isWrite) }
        case .inSession(_, let inner), .once(_, _, let inner), .across(let inner), .claim(_, let inner),
            .coordinated(let inner):
            forEachAccess(in: inner, programs, body)
        case .transaction(let requests), .sequence(let requests):
            var reader = ByteReader(requests)
            while let inner = try? reader.readLengthPrefixed() { forEachAccess(in: inner, programs, body) }
        case .program(let program):
            let keys = programs?.declaredKeys(of: program) ?? []
            for key in keys { key.withUnsafeBytes { body($0, true) } }
            if keys.isEmpty { body(nil, true) }
        // A condition repeats a read that has already been counted, by WATCH or by a script.
        case .check: break
        default: body(nil, isWrite)
        }
    }
}
