import KVClient

enum ZoneText {
    /// Names zones, as in "zones a, b".
    static func names(_ zones: [String]) -> String {
        (zones.count == 1 ? "zone " : "zones ") + zones.map(name).joined(separator: ", ")
    }

    /// The output of `zone list`.
    static func list(_ list: ClusterZones) -> String {
        let rows = list.zones.map { zone -> [String] in
            [
                name(zone.name), zone.role, zone.nodes.isEmpty ? "-" : zone.nodes.joined(separator: " "),
                String(zone.voters), String(zone.leaders), String(zone.standbyReplicas),
                zone.unreachable.isEmpty ? "" : "DOWN: " + zone.unreachable.joined(separator: " "),
            ]
        }
        let counts = ["VOTERS", "LEADERS", "STANDBY REPLICAS"]
        let table = tableText(["ZONE", "ROLE", "NODES"] + counts + [""], rows, right: Set(counts))
        guard list.driver != nil else {
            return table + "UNKNOWN: no leader of group 0 answers, so this view may be outdated; see 'kvctl status'\n"
        }
        guard !list.remaining.isEmpty else { return table + PlacementText.waits(list.waiting.filter(\.isBlocked)) }
        return table + "\n" + list.remaining.map { "remaining: \($0.text)\n" }.joined()
            + PlacementText.activity(list.steps, list.waiting)
    }

    static func name(_ zone: String) -> String { zone.isEmpty ? "-" : shownText(Array(zone.utf8)) }
}
