import Dispatch
package import NIOCore
import Synchronization

/// Resolves each host name by itself, and remembers its last addresses.
///
/// SwiftNIO's resolver runs all look-ups of an event loop in one queue. A name whose look-ups time out would thus block
/// all other names. Here, a name has at most one look-up at a time, on a thread of its own.
///
/// A look-up may outlast the connection attempt that began it, and then serves the later attempts. Thread-safe.
package final class NameResolver: Sendable {
    /// Finds a name's addresses of one family, or of both if `family` is nil.
    typealias LookUp = @Sendable (_ name: String, _ family: Family?) -> Result<[SocketAddress], NameError>
    typealias Family = NIOBSDSocket.ProtocolFamily

    private struct Name {
        var lastAddresses: [SocketAddress] = []
        /// When the running look-up began; nil if there is none.
        var began: NIODeadline?
        var waiting: [Int: EventLoopPromise<[SocketAddress]>] = [:]

        /// The last addresses, or else `error`.
        func fallback(after error: NameError) -> Result<[SocketAddress], any Error> {
            lastAddresses.isEmpty ? .failure(error) : .success(lastAddresses)
        }
    }

    package static let shared = NameResolver(lookUp: SystemNames.lookUp)

    /// How long a look-up may take before the last addresses are used instead.
    private let patience: TimeAmount
    private let lookUp: LookUp
    private let names = Mutex<[String: Name]>([:])
    private let lastTicket = Atomic(0)

    /// `lookUp` may block.
    init(patience: TimeAmount = .milliseconds(250), lookUp: @escaping LookUp) {
        (self.patience, self.lookUp) = (patience, lookUp)
    }

    /// Finds the addresses of a name or an IP address, without ports.
    ///
    /// The future fails with a `NameError`, at the latest after `limit`.
    package func addresses(
        of host: String,
        within limit: TimeAmount,
        on loop: any EventLoop
    ) -> EventLoopFuture<[SocketAddress]> {
        if let address = try? SocketAddress(ipAddress: host, port: 0) { return loop.makeSucceededFuture([address]) }
        let promise = loop.makePromise(of: [SocketAddress].self)
        let (ticket, now) = (lastTicket.add(1, ordering: .relaxed).newValue, loop.now)
        let (deadline, isFirst) = names.withLock { names in
            var name = names[host] ?? Name()
            defer { names[host] = name }
            name.waiting[ticket] = promise
            let (began, isFirst) = (name.began ?? now, name.began == nil)
            name.began = began
            return (name.lastAddresses.isEmpty ? now + limit : min(now + limit, began + patience), isFirst)
        }
        // The timer's future also completes if the loop shuts down.
        let timer = loop.scheduleTask(deadline: deadline) {}
        timer.futureResult.whenComplete { _ in self.stopWaiting(ticket, for: host) }
        promise.futureResult.whenComplete { _ in timer.cancel() }
        // A serial queue gets a new thread even if all processors have a blocked one.
        if isFirst { DispatchQueue(label: "names").async { self.settle(host, self.find(host)) } }
        return promise.futureResult
    }

    /// Looks a name up, and keeps its last addresses of a family for which the name server does not answer.
    ///
    /// If only one of its two queries fails, glibc reports just the other's answer. A family that seems to have lost
    /// its addresses is therefore asked for again by itself.
    private func find(_ host: String) -> Result<[SocketAddress], NameError> {
        let answer = lookUp(host, nil)
        if case .failure(.noAnswer) = answer { return answer }
        let last = names.withLock { $0[host]?.lastAddresses ?? [] }
        var (found, failure) = ((try? answer.get()) ?? [], NameError.unknownName)
        for family in [Family.inet, .inet6] where !found.contains(where: { $0.protocol == family }) {
            let former = last.filter { $0.protocol == family }
            guard found.isEmpty || !former.isEmpty else { continue }
            switch lookUp(host, family) {
            case .success(let addresses): found += addresses
            case .failure(.noAnswer): (found, failure) = (found + former, .noAnswer)
            case .failure(.unknownName): break
            }
        }
        // Do not fall back to the last addresses if the name server has denied all of them.
        return found.isEmpty ? .failure(last.isEmpty ? failure : .unknownName) : .success(found)
    }

    private func stopWaiting(_ ticket: Int, for host: String) {
        let (promise, answer) = names.withLock { names in
            (names[host]?.waiting.removeValue(forKey: ticket), names[host]?.fallback(after: .noAnswer))
        }
        if let answer { promise?.completeWith(answer) }
    }

    private func settle(_ host: String, _ result: Result<[SocketAddress], NameError>) {
        let (waiting, answer) = names.withLock { names in
            var name = names[host] ?? Name()
            var error = NameError.unknownName
            switch result {
            case .success(let addresses): name.lastAddresses = addresses
            // The addresses of a name that was removed may belong to another host now.
            case .failure(.unknownName): name.lastAddresses = []
            case .failure(.noAnswer): error = .noAnswer
            }
            names[host] = name.lastAddresses.isEmpty ? nil : Name(lastAddresses: name.lastAddresses)
            return (name.waiting.values, name.fallback(after: error))
        }
        for promise in waiting { promise.completeWith(answer) }
    }
}

/// Why a host name has no address.
package enum NameError: Error, CustomStringConvertible {
    case unknownName
    case noAnswer

    package var description: String {
        switch self {
        case .unknownName: "the host name does not resolve"
        case .noAnswer: "the name server does not answer for this host name; check DNS"
        }
    }
}
