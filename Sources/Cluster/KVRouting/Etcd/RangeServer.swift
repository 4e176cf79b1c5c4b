import DequeModule
import KVBase
import KVEnvironment
import KVEtcd
import KVNodeCore
import KVRequests

/// Reads the parts of long responses, as each one's `ResponseAssembly` plans them.
///
/// SENDABLE: touched on the home scheduler only.
final class RangeServer: @unchecked Sendable {
    /// SENDABLE: touched on the home scheduler only, but any thread may release it.
    private final class Listing: @unchecked Sendable {
        /// The state in which to begin again after a compaction; nil if the client has chosen the revision.
        let start: (any ResponseAssembly)?
        let budget: ByteBudget
        var assembly: any ResponseAssembly {
            didSet { _ = budget.add(assembly.keptBytes - exchange(&chargedBytes, with: assembly.keptBytes)) }
        }
        private var chargedBytes = 0
        /// How many more failures of later parts the listing survives.
        var retriesLeft = 3

        init(_ assembly: any ResponseAssembly, mayRestart: Bool, _ budget: ByteBudget) {
            (self.assembly, self.budget, start) = (assembly, budget, mayRestart ? assembly : nil)
        }

        deinit { budget.remove(chargedBytes) }
    }

    private struct OpenListing { weak var listing: Listing? }

    /// How many later parts are read concurrently; the others wait here, where no timeout runs.
    private static let readsMax = 4
    /// A longer sorted response is sent in pieces, because a listener may have no room for it as a whole.
    private static let sortedBytesMax = 3 << 20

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
    var oldestNeeded: Int64? { open.compactMap { $0.listing?.assembly.oldestNeeded }.min() }

    func run(_ range: EtcdRange, _ completion: @escaping EtcdKeyspace.Completion) {
        let listing = Listing(RangeAssembly(range, counts), mayRestart: range.revision <= 0, budget)
        read(listing) { [self] result in
            let isTooLong =
                switch result {
                case .success(let first): first.message.count > Self.sortedBytesMax
                case .failure(let failure): failure == .refused(.responseTooLarge)
                }
            guard isTooLong, let divided = DividedRead(.range(range)) else {
                let isWhole = listing.assembly.isMeasured
                return completion(result.map { isWhole ? sender.seen.reply($0) : reply(to: listing, $0) })
            }
            // Release the whole answer, which the first assembly has counted against the budget.
            listing.assembly = divided
            guard case .success(let whole) = result, whole.message.count <= budget.bytesMax - budget.bytes,
                let pieces = try? DividedRead(cutting: whole)
            else { return run(divided, completion) }
            listing.assembly = pieces
            completion(.success(reply(to: listing, whole)))
        }
    }

    func run(_ divided: DividedRead, _ completion: @escaping EtcdKeyspace.Completion) {
        let listing = Listing(divided, mayRestart: true, budget)
        read(listing) { [self] result in completion(result.map { reply(to: listing, $0) }) }
    }

    private func reply(to listing: Listing, _ first: EtcdResult) -> EtcdReply {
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
        guard let next = listing.assembly.nextStep else { preconditionFailure("a finished response has no next piece") }
        sender.submit(.step(next)) { [self] result in
            if case .failure(.refused(.responseTooLarge)) = result, listing.assembly.shrinkNextStep() {
                return read(listing, completion)
            }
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
        case .refused(.compacted) where !listing.assembly.isMeasured:
            guard let start = listing.start else { return false }
            listing.assembly = start
            return true
        case .refused: return false
        }
    }
}
