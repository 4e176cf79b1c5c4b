import DequeModule
import KVBase
import KVEnvironment
import KVEtcd
import KVRequests

/// Reads the parts of ranges, as each one's `RangeAssembly` plans them.
///
/// SENDABLE: touched on the home scheduler only.
final class RangeServer: @unchecked Sendable {
    /// SENDABLE: touched on the home scheduler only, but any thread may release it.
    private final class Listing: @unchecked Sendable {
        let range: EtcdRange
        let budget: ByteBudget
        var assembly: RangeAssembly { didSet { _ = budget.add(assembly.keptBytes - oldValue.keptBytes) } }
        /// How many more failures of later parts the listing survives.
        var retriesLeft = 3

        init(_ range: EtcdRange, _ counts: PageCounts, _ budget: ByteBudget) {
            (self.range, self.budget) = (range, budget)
            assembly = RangeAssembly(range, counts)
        }

        deinit { budget.remove(assembly.keptBytes) }
    }

    private struct OpenListing { weak var listing: Listing? }

    /// How many later parts are read concurrently; the others wait here, where no timeout runs.
    private static let readsMax = 4

    private let sender: CommandSender
    private let budget: ByteBudget
    private var counts = PageCounts()
    private var open: [OpenListing] = []
    /// Each open call has at most one entry.
    private var waiting: Deque<(Listing, EtcdLongMessage.Completion)> = []
    private var readCount = 0

    init(_ sender: CommandSender) {
        (self.sender, budget) = (sender, ByteBudget(bytesMax: sender.link.settings.etcdLimits.keptBytesMax))
    }

    /// The oldest revision that an unfinished response reads.
    var oldestNeeded: Int64? { open.compactMap { $0.listing?.assembly.next?.revision }.min() }

    func run(_ range: EtcdRange, _ completion: @escaping EtcdKeyspace.Completion) {
        let listing = Listing(range, counts, budget)
        read(listing) { [self] result in completion(result.map { reply(to: listing, first: $0) }) }
    }

    private func reply(to listing: Listing, first: EtcdResult) -> EtcdReply {
        guard !listing.assembly.isMeasured else { return sender.seen.reply(first) }
        open.removeAll { $0.listing == nil }
        open.append(OpenListing(listing: listing))
        var reply = sender.seen.reply([], at: first.revision, first.compacted)
        reply.longMessage = EtcdLongMessage { [self] completion in
            sender.link.home.execute { [self] in fetch(listing, completion) }
        }
        return reply
    }

    private func fetch(_ listing: Listing, _ completion: @escaping EtcdLongMessage.Completion) {
        if let piece = takePiece(of: listing, charge: nil) { return completion(.success(piece)) }
        guard readCount < Self.readsMax else { return waiting.append((listing, completion)) }
        readCount += 1
        read(listing) { [self] result in
            readCount -= 1
            if let (next, completion) = waiting.popFirst() { fetch(next, completion) }
            if case .failure(let failure) = result, recover(listing, from: failure) {
                return fetch(listing, completion)
            }
            completion(result.map { takePiece(of: listing, charge: $0.charge) ?? .measuring })
        }
    }

    private func takePiece(of listing: Listing, charge: ReplyCharge?) -> EtcdLongMessage.Step? {
        guard let piece = listing.assembly.takePiece() else { return nil }
        var reply = sender.seen.reply(piece, at: listing.assembly.revision)
        reply.charge = charge
        return .piece(reply, bytesLeft: listing.assembly.bytesLeft)
    }

    private func read(_ listing: Listing, _ completion: @escaping KeyspaceLink.Completion) {
        guard let next = listing.assembly.next else { preconditionFailure("a finished response has no further piece") }
        sender.submit(.step(.range(next))) { [self] result in
            let added = result.decoding {
                try listing.assembly.add($0, &counts, roomBytes: budget.bytesMax - budget.bytes)
            }
            let fits = listing.assembly.bytesLeft <= sender.link.settings.etcdLimits.responseBytesMax
            completion(added.flatMap { fits ? result : .failure(.refused(.responseTooLarge)) })
        }
    }

    /// Prepares another attempt, or returns false if the failure ends the response.
    private func recover(_ listing: Listing, from failure: EtcdFailure) -> Bool {
        listing.retriesLeft -= 1
        switch failure {
        case _ where listing.retriesLeft < 0: return false
        case .failed(let error): return error.isRetryable
        case .refused(.compacted) where listing.range.revision <= 0 && !listing.assembly.isMeasured:
            listing.assembly = RangeAssembly(listing.range, counts)
            return true
        case .refused: return false
        }
    }
}
