/// Decides which of a listener's connections are served, wait or are dropped.
///
/// A connection beyond the limit gets a *spare* place, in which only probes and administrators are served. If clients
/// waited in the listen queue instead, probes and administrators would wait behind them.
struct ConnectionPlaces<Connection: AnyObject> {
    static var sparesMax: Int { 256 }

    var limit: Int
    private var admitted: Set<ObjectIdentifier> = []
    /// Oldest first.
    private var spares: [(connection: Connection, isOperator: Bool)] = []

    init(limit: Int) { self.limit = limit }

    /// Places a new connection; if all spare places are taken, an older connection must be dropped.
    mutating func open(_ connection: Connection) -> (isAdmitted: Bool, dropped: Connection?) {
        if admitted.count < limit { return (admitted.insert(ObjectIdentifier(connection)).inserted, nil) }
        defer { spares.append((connection, false)) }
        return (false, spares.count < Self.sparesMax ? nil : spares.remove(at: oldestWaiting ?? 0).connection)
    }

    mutating func noteOperator(_ connection: Connection) {
        if let index = spares.firstIndex(where: { $0.connection === connection }) { spares[index].isOperator = true }
    }

    mutating func close(_ connection: Connection) {
        if admitted.remove(ObjectIdentifier(connection)) == nil { spares.removeAll { $0.connection === connection } }
    }

    /// Admits the waiting connections that fit within the limit now.
    mutating func admitWaiting() -> [Connection] {
        var found: [Connection] = []
        while admitted.count < limit, let index = oldestWaiting {
            admitted.insert(ObjectIdentifier(spares[index].connection))
            found.append(spares.remove(at: index).connection)
        }
        return found
    }

    private var oldestWaiting: Int? { spares.firstIndex { !$0.isOperator } }
}
