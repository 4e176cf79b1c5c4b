/// The kinds of work that share the turns of an event loop; the raw values index arrays.
package enum TurnWork: Int, CaseIterable, Sendable {
    /// Reading and running clients' commands.
    case commands
    /// The first input of connections, which includes TLS handshakes.
    case newConnections
    /// Writing replies, and continuing the commands that waited for them.
    case replies
    /// Messages, invalidations and watch events.
    case pushes
    /// The input of other nodes.
    case peers
    /// The node's other jobs and timers, such as routing.
    case node
    /// Proposing and applying entries, serving confirmed reads, and sending heartbeats.
    case consensus

    /// The name in metrics and log lines.
    package var label: String { self == .newConnections ? "new_connections" : "\(self)" }
}
