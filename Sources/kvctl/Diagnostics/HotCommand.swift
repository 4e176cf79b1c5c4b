import ArgumentParser
import FoundationEssentials
import KVBase
import KVClient

struct HotCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "hot",
        abstract: "Show the busiest keys, shards and clients of the cluster.",
        discussion: """
            The nodes always sample their clients' requests, so this command adds no load, and its rates are \
            estimates. A request counts once for each key that it uses. Exit with 7 if a node sent no samples.
            """
    )

    @OptionGroup var global: GlobalOptions
    @Option(help: ArgumentHelp("List this many entries of each kind, up to 100.", valueName: "count")) var top = 10
    @Option(help: ArgumentHelp("Look back this far, from 1s to 1m.", valueName: "duration"))
    var window = TimeSpan(.seconds(10))

    func validate() throws {
        guard (1...100).contains(top) else { throw ValidationError("--top must be a number from 1 to 100") }
        guard (.seconds(1) ... .seconds(60)).contains(window.duration) else {
            throw ValidationError("--window must be a duration from 1s to 1m")
        }
    }

    func run() async throws {
        try await global.performOverHTTP { session in
            let report = try await session.client.hotKeys(top: top, windowSeconds: Int(window.duration / .seconds(1)))
            let gaps = report.missingNodes.map { "the clients of node \($0.node) are not counted: \($0.reason)" }
            try showReport(report, gaps: gaps) { report.text(global.keyFormat) }
        }
    }
}

/// Prints a report; the exit code is `partial` if it has gaps.
func showReport(_ report: some Encodable, gaps: [String], text: () -> String) throws {
    try present(report, failure: .partial(ifAny: gaps)) {
        write(text())
        for gap in gaps { write("kvctl: \(gap)\n", to: .standardError) }
    }
}

/// Formats a share with one decimal, as in `12.5%`.
func finePercentText(_ share: Double) -> String {
    let tenths = Int((min(1, share) * 1_000).rounded())
    return "\(tenths / 10).\(tenths % 10)%"
}

extension KeyFormat {
    /// Formats a name from a report for a table; `length` is given if the report has only the name's start.
    func show(base64 name: String, length: Int = 0) -> String {
        let (bytes, shownMax) = (Base64.decode(name) ?? [], 100)
        // Cut at a character boundary. Otherwise the text would be invalid UTF-8, and would be shown with escapes.
        var end = min(bytes.count, shownMax)
        while end < bytes.count, end > shownMax - 3, bytes[end] & 0xc0 == 0x80 { end -= 1 }
        let whole = max(length, bytes.count)
        return bytes.isEmpty ? "\"\"" : show(Array(bytes[..<end])) + (end < whole ? "… (\(whole) bytes)" : "")
    }
}

extension HotKeys {
    func text(_ format: KeyFormat) -> String {
        let span = windowMs < 1_000 ? "\(windowMs) ms" : "\((windowMs + 500) / 1_000) s"
        guard load.samples > 0 else {
            return "No request was sampled in the last \(span). The nodes sample one in \(samplingInterval).\n"
        }
        let summary =
            "About \(load.perSecond) operations per second in the last \(span), \(load.readsPerSecond) reads and"
            + " \(load.writesPerSecond) writes. Rates are estimated from \(counted(Int(load.samples), "sample")).\n"
        let keyRows = keys.map {
            ($0.load, ["\($0.database)", "\($0.slot)", $0.shard, format.show(base64: $0.key, length: $0.keyLength)])
        }
        let slotRows = sharedSlots.map { ($0.load, ["\($0.slot)", $0.shard, format.show(base64: $0.key)]) }
        let shardRows = shards.map { ($0.load, [$0.shard, $0.group, $0.leader ?? "-"]) }
        let clientRows = clients.map {
            ($0.load, [$0.transport, $0.address, $0.user, $0.name.isEmpty ? "-" : shownText(Array($0.name.utf8))])
        }
        return summary + (keys.isEmpty ? "\nNo key stands out.\n" : "")
            + table("Keys", ["DB", "SLOT", "SHARD", "KEY"], keyRows)
            + table("Slots with several busy keys", ["SLOT", "SHARD", "BUSIEST KEY"], slotRows)
            + table("Shards", ["SHARD", "GROUP", "LEADER"], shardRows)
            + table("Clients", ["PROTOCOL", "ADDRESS", "USER", "NAME"], clientRows)
    }

    /// The busy slots whose load no single key explains, usually because many keys have the same hash tag.
    private var sharedSlots: [HotKeys.Slot] {
        slots.filter { slot in
            let explained = keys.first { $0.slot == slot.slot }?.load.perSecond ?? 0
            return slot.load.share >= 0.01 && explained < slot.load.perSecond / 4 * 3
        }
    }

    private func table(_ heading: String, _ titles: [String], _ rows: [(Load, [String])]) -> String {
        guard !rows.isEmpty else { return "" }
        let rates = ["OPS/S", "SHARE", "READS/S", "WRITES/S"]
        let cells = rows.map { load, cells in
            ["\(load.perSecond)", finePercentText(load.share), "\(load.readsPerSecond)", "\(load.writesPerSecond)"]
                + cells
        }
        let right = Set(rates + ["DB", "SLOT", "SHARD", "GROUP", "LEADER"])
        return "\n\(heading)\n" + tableText(rates + titles, cells, right: right)
    }
}
