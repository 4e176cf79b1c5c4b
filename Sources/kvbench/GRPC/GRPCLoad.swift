import Histogram

/// Generates gRPC load on one thread.
final class GRPCLoad {
    private let settings: GRPCCommand
    private let kind: CallKind
    private let connections: [CallConnection]
    private let set: ConnectionSet
    private let value: [UInt8]
    private var random: UInt64 = 0x9e37_79b9_7f4a_7c15
    private var isMeasuring = false
    private var latencies = Histogram<UInt64>(numberOfSignificantValueDigits: .three)
    private var operations: UInt64 = 0
    private var failed: UInt64 = 0

    init(_ settings: GRPCCommand, _ kind: CallKind) throws {
        self.settings = settings
        self.kind = kind
        let endpoint = try LoadEndpoint(settings.endpoint)
        connections = try (0..<settings.connections).map { _ in try CallConnection(endpoint, kind) }
        value = (0..<settings.valueSize).map { UInt8(ascii: "a") + UInt8($0 % 26) }
        set = try ConnectionSet(connections.map(\.link))
    }

    /// Runs the warm-up and the measurement.
    func run() throws -> GRPCReport {
        let begin = nowNanoseconds() + UInt64(settings.warmup * 1e9)
        let end = begin + UInt64(settings.duration * 1e9)
        var usage = ProcessUsage()
        while true {
            let now = nowNanoseconds()
            if now >= end { break }
            if !isMeasuring, now >= begin {
                isMeasuring = true
                usage = ProcessUsage()
            }
            try set.wait { index, now in
                try connections[index].receive(now: now, record)
                try send(index, now)
            }
        }
        return GRPCReport(
            call: kind.rawValue,
            connections: settings.connections,
            inFlight: settings.inFlight,
            seconds: settings.duration,
            operations: operations,
            failed: failed,
            opsPerSecond: Double(operations) / settings.duration,
            latencyMicroseconds: LoadReport.Latency(latencies),
            clientBusy: (ProcessUsage().cpuSeconds - usage.cpuSeconds) / settings.duration
        )
    }

    private func record(_ nanoseconds: UInt64, isGood: Bool) {
        guard isMeasuring else { return }
        guard isGood else {
            failed += 1
            return
        }
        operations += 1
        _ = latencies.record(nanoseconds)
    }

    private func send(_ index: Int, _ now: UInt64) throws {
        let share = settings.inFlight / settings.connections
        let depth = share + (index < settings.inFlight % settings.connections ? 1 : 0)
        connections[index].fill(depth: depth, now: now) { bytes in
            kind.append(to: &bytes, key: draw() % settings.keys, keyBytes: settings.keySize, value: value)
        }
        try set.flush(index)
    }

    /// Draws the next key with xorshift64.
    private func draw() -> UInt64 {
        random ^= random << 13
        random ^= random >> 7
        random ^= random << 17
        return random
    }
}
