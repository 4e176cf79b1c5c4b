import KVBase
import KVRequests

// The settings of CONFIG GET and CONFIG SET for keyspace notifications and tracking.

extension RESPConnection {
    static let keyspaceSetting = "notify-keyspace-events"
    static let trackingSetting = "tracking-table-max-keys"

    var messageSettings: [(String, String)] {
        [
            (Self.keyspaceSetting, shared.messages.hub.keyspaceFlags.description),
            (Self.trackingSetting, String(shared.messages.tracking.current.keysMax)),
        ]
    }

    /// Checks a value of `notify-keyspace-events`, and returns the change for all nodes.
    func keyspaceChange(to value: String) throws(RESPError) -> () -> Void {
        guard let flags = KeyspaceFlags(letters: value) else {
            throw .line(
                "ERR CONFIG SET failed (possibly related to argument '\(Self.keyspaceSetting)')"
                    + " - Invalid event class character. Use 'A\(KeyspaceFlags.letters)'."
            )
        }
        return { [shared] in shared.messages.hub.setKeyspaceFlags(flags, now: shared.settings.now()) }
    }

    /// The change of `tracking-table-max-keys`; 0 leaves only the limit on bytes.
    func trackingChange(to keysMax: Int64) -> () -> Void {
        { [center = shared.messages] in
            center.tracking.change { $0.keysMax = Int(keysMax) }
            center.trimTrackedKeys()
        }
    }
}
