import KVBase
import KVTelemetry

/// The side effects of a script's run that only operators see, such as MONITOR output and log lines.
///
/// They are held back until it is certain that the run will not be discarded.
struct ScriptTraces {
    static let logLinesMax = 1_024

    private var monitorLines: [UInt8] = []
    private var logLines: [String] = []
    var dataLimitRefusals: UInt64 = 0
    var isOverrun = false

    mutating func add(monitorLine line: [UInt8]) {
        // Drop further lines, because a longer backlog disconnects the monitors anyway.
        if monitorLines.count <= Monitors.backlogBytesMax { monitorLines += line }
    }

    mutating func add(logLine line: String) { if logLines.count < Self.logLinesMax { logLines.append(line) } }

    func publish(to shared: RESPShared) {
        if !monitorLines.isEmpty { shared.oversight.monitors.send(monitorLines) }
        for line in logLines { shared.logger.debug("message from redis.log", metadata: .keys([.action: line])) }
        if dataLimitRefusals > 0 { shared.dataLimitRefusals.add(dataLimitRefusals) }
        if isOverrun { shared.scriptOverruns.add() }
    }
}
