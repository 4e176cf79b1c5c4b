import KVTelemetry
import NIOCore

extension CommandGroup {
    /// Server commands that monitoring tools send.
    static let inspection = CommandGroup("server", commands: entries, refused: refusals)
}

private let entries: [Command] = [
    Command(
        "monitor",
        1,
        [.admin, .loading, .alone],
        categories: [.admin, .dangerous],
        "Shows every command that this node's clients run."
    ) { (session, arguments) throws(RESPError) in
        try session.monitoring.monitor(arguments)
    },
    Command("latency", -2, [.admin, .loading], subcommands: latencySubcommands, "Reports how long commands take.") {
        (session, arguments) throws(RESPError) in
        try InspectionCommands(session: session).latency(arguments)
    },
    Command(
        "module",
        -2,
        [.loading],
        subcommands: [
            Subcommand(
                "list",
                2,
                categories: [.admin, .dangerous],
                "LIST",
                "Returns an empty list: there are no modules."
            ),
            .help,
        ],
        "Lists the modules."
    ) { (session, arguments) throws(RESPError) in
        InspectionCommands(session: session).listModules(arguments)
    },
]

private let latencySubcommands: [Subcommand] = [
    Subcommand(
        "histogram",
        -2,
        categories: [.admin, .dangerous],
        "HISTOGRAM [command …]",
        "Returns the cumulative latencies of commands, in microseconds."
    ),
    Subcommand("history", 3, categories: [.admin, .dangerous], "HISTORY event", "Returns an empty list; see SLOWLOG."),
    Subcommand("latest", 2, categories: [.admin, .dangerous], "LATEST", "Returns an empty list; see SLOWLOG."),
    .help,
]

private let refusals: [RefusedCommands] = [
    RefusedCommands(of: "latency", "doctor graph reset", "no latency events are recorded; see the metrics and SLOWLOG"),
    RefusedCommands(of: "module", "load loadex unload", "there are no modules"),
]

// MARK: Handlers

struct InspectionCommands: CommandHandlers {
    let session: RedisSession

    fileprivate func listModules(_ arguments: Arguments) {
        if !isHelp(arguments) { reply { output, _ in output.writeArrayHead(0) } }
    }

    /// Handles LATENCY.
    ///
    /// The subcommands LATEST and HISTORY return an empty array, as Redis does when its latency monitor is off.
    fileprivate func latency(_ arguments: Arguments) throws(RESPError) {
        if isHelp(arguments) { return }
        guard arguments.matches(1, "HISTOGRAM") else { return reply { output, _ in output.writeArrayHead(0) } }
        let table = shared.table
        let asked = Set((2..<arguments.count).compactMap { table.find(arguments[$0]) })
        let rows = table.commands.indices.filter { arguments.count == 2 || asked.contains($0) }
            .map { (name: table.commands[$0].name, buckets: cumulativeBuckets(shared.operations[$0].latency)) }
            .filter { !$0.buckets.isEmpty }
        reply { output, isRESP3 in
            output.writeMapHead(rows.count, isRESP3: isRESP3)
            for (name, buckets) in rows {
                output.writeBulk(name)
                output.writeMapHead(2, isRESP3: isRESP3)
                output.writeBulk("calls")
                output.writeNumber(buckets.last?.calls ?? 0)
                output.writeBulk("histogram_usec")
                output.writeMapHead(buckets.count, isRESP3: isRESP3)
                for bucket in buckets {
                    output.writeNumber(bucket.microseconds)
                    output.writeNumber(bucket.calls)
                }
            }
        }
    }

    /// The cumulative counts of the non-empty buckets; the unbounded last bucket is shown at twice the largest bound.
    private func cumulativeBuckets(_ histogram: Histogram) -> [(microseconds: Int64, calls: Int64)] {
        let bounds = histogram.bounds + [2 * (histogram.bounds.last ?? 1)]
        var calls: Int64 = 0
        return zip(bounds, histogram.read().counts).filter { $0.1 > 0 }.map { seconds, count in
            calls += Int64(clamping: count)
            return (Int64((seconds * 1_000_000).rounded()), calls)
        }
    }
}
