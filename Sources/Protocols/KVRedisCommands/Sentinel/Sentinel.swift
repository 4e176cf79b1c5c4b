import KVBase
package import KVService
package import KVTelemetry
import Synchronization

/// The state of the listener `resp_sentinel`: the master's name, and the channels on which it announces changes.
///
/// Thread-safe.
package final class Sentinel: Sendable {
    let masterName: String
    let service: any SentinelService
    /// This hub is not connected to other nodes, so the sentinel's channels never mix with the store's channels.
    let hub = MessageHub()
    private let events: Mutex<SentinelEvents>
    private let masterID: Gauge
    private let switches: Counter

    package init(masterName: String, service: any SentinelService, metrics: MetricRegistry) {
        self.masterName = masterName
        self.service = service
        events = Mutex(SentinelEvents(masterName: masterName))
        masterID = metrics.gauge(.sentinelMasterID)
        switches = metrics.counter(.sentinelSwitchesTotal)
    }

    /// Updates the metrics, and tells subscribers what has changed since the previous picture.
    package func announce(_ picture: SentinelPicture) {
        masterID.set(Double(picture.masterID?.rawValue ?? 0))
        switches.set(picture.switchCount)
        for event in events.withLock({ $0.advance(to: picture) }) {
            Array(event.channel.utf8).withUnsafeBytes { channel in
                Array(event.message.utf8).withUnsafeBytes { _ = hub.publish($0, on: channel, .channel) }
            }
        }
    }
}

/// Turns a series of pictures into the messages that Redis Sentinel publishes.
struct SentinelEvents {
    struct Event: Equatable {
        let channel: String
        let message: String
    }

    private let masterName: String
    /// The last picture that had a master; pictures without one are skipped, because clients act only on a new master.
    private var announced: SentinelPicture?

    init(masterName: String) { self.masterName = masterName }

    mutating func advance(to picture: SentinelPicture) -> [Event] {
        guard let master = picture.master.map({ ClientAddress(orHost: $0.address) }) else { return [] }
        let before = exchange(&announced, with: picture)
        let former = before?.master.map { ClientAddress(orHost: $0.address) }
        var events: [Event] = []
        // The first master is announced too, because a client may have subscribed while this sentinel knew none.
        if former != master {
            let message = "\(masterName) \((former ?? master).words) \(master.words)"
            events.append(Event(channel: "+switch-master", message: message))
        }
        guard let before else { return events }
        for replica in picture.replicas
        where replica.isUsable != before.members.contains(where: { $0.id == replica.id && $0.isUsable }) {
            let address = ClientAddress(orHost: replica.address)
            let message = "slave \(address) \(address.words) @ \(masterName) \(master.words)"
            events.append(Event(channel: replica.isUsable ? "-sdown" : "+sdown", message: message))
        }
        return events
    }
}

extension ClientAddress {
    fileprivate var words: String { "\(host) \(port)" }
}
