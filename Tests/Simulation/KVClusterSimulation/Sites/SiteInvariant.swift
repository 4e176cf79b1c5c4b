/// The promises of a standby, and of a recovery.
enum SiteInvariant: String {
    case causes = "a consistent standby has the cause of each entry"
    case point = "the standby has every entry from before its recovery point"
    case pointStays = "an intact standby that has reported a point goes on reporting one"
    case noVote = "no standby replica votes"
    case catchesUp = "the standby catches up after the faults"
    case ends = "the recovery ends"
    case takesOver = "an intact standby that reports a point takes over with that point"
    case conflict = "the standby names a main site that has lost entries"
    case foundedAgain = "empty founders stop serving when they meet the standby"
    case order = "a consistent takeover keeps no write without the writes that preceded it"
    case cut = "a recovery that gives no warning keeps the cause of each entry"
    case fence = "a fenced node follows no old leader"
    case superseded = "an old node stops serving when it meets the new cluster"
    case writesBeforePoint = "every write from before the recovery point is kept"
    case preview = "nothing more is lost than the preview said"
    case whole = "a transaction is whole or absent"
    case backups = "the backups stay restorable, and a new cluster leaves them alone"
    case invented = "only the clients' writes are stored, each once"

    func violation(_ details: String) -> SimulationViolation { SimulationViolation(rawValue, details) }

    func require(_ holds: Bool, _ details: @autoclosure () -> String) throws {
        if !holds { throw violation(details()) }
    }
}
