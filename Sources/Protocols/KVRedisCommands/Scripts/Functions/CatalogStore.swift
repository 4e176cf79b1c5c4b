import KVAccess
import KVBase
import KVRequests
import Synchronization

/// The catalog as a listener last saw it.
struct KnownCatalog: Sendable {
    var catalog = FunctionCatalog()
    /// The version of the key that stores the catalog; 0 if that key is absent.
    var version: UInt64 = 0
    /// Whether the stored bytes cannot be decoded, so that only FUNCTION FLUSH helps.
    var isDamaged = false

    func intact() throws(RESPError) -> FunctionCatalog {
        guard isDamaged else { return catalog }
        throw .line("ERR the stored libraries cannot be decoded; run FUNCTION FLUSH and load them again")
    }
}

private enum CatalogRequest {
    case version
    case value(version: UInt64)
    case write([UInt8], Condition)
}

/// Reads and changes the stored libraries of functions.
///
/// The requests bypass the client's permissions, because the key belongs to the cluster.
struct CatalogStore: SessionPart {
    let session: RedisSession

    /// The maximum number of attempts if other clients change the catalog concurrently.
    private static let catalogTriesMax = 100

    typealias CatalogCompletion<Value> = @Sendable (Result<Value, RESPError>) -> Void

    /// Finds the current catalog; `next` runs in a later turn of the event loop.
    func readCatalog(_ next: @escaping CatalogCompletion<KnownCatalog>) {
        askAboutCatalog(.version, next) { head in
            let known = shared.functions.withLock { $0 }
            if known.version == (head.outcome == .found ? head.version : 0) { return next(.success(known)) }
            askAboutCatalog(.value(version: head.version), next) { reply in
                var found = KnownCatalog()
                if reply.outcome == .found, let bytes = reply.value {
                    let catalog = try? bytes.withUnsafeBytes(FunctionCatalog.init)
                    found = KnownCatalog(catalog: catalog ?? .init(), version: reply.version, isDamaged: catalog == nil)
                }
                shared.functions.withLock { $0 = found }
                next(.success(found))
            }
        }
    }

    /// Updates the catalog with a compare-and-set, and passes the previous catalog to `next`.
    ///
    /// If another client modifies the catalog first, the `change` closure is called again.
    func changeCatalog(
        tries: Int = 0,
        _ change: @escaping @Sendable (KnownCatalog) throws(RESPError) -> FunctionCatalog,
        _ next: @escaping CatalogCompletion<FunctionCatalog>
    ) {
        guard tries < Self.catalogTriesMax else {
            return next(
                .failure(.line("TRYAGAIN other clients changed the libraries \(tries) times; nothing was done"))
            )
        }
        readCatalog { result in
            do throws(RESPError) {
                let known = try result.get()
                let catalog = try change(known)
                if catalog == known.catalog, !known.isDamaged { return next(.success(catalog)) }
                let condition: Condition = known.version == 0 ? .absent : .version(known.version)
                askAboutCatalog(.write(try catalog.encoded(), condition), next) { reply in
                    guard reply.outcome != .conditionFailed else {
                        return changeCatalog(tries: tries + 1, change, next)
                    }
                    shared.functions.withLock { $0 = KnownCatalog(catalog: catalog, version: reply.version) }
                    next(.success(known.catalog))
                }
            } catch {
                next(.failure(error))
            }
        }
    }

    /// Refreshes the listener's catalog when an FCALL is queued in a transaction.
    ///
    /// This must happen in advance, because EXEC cannot wait for the catalog to be read. The method replies QUEUED.
    func refreshCatalogForTransaction() {
        let sequence = session.pipeline.expectCustom()
        readCatalog { result in
            if case .failure(let error) = result { session.writeGuard.noteFailure(ofCode: sequence, error) }
            session.replies.answer(sequence) { $0.writeSimple("QUEUED") }
        }
    }

    /// Sends a request that reads or writes the stored catalog.
    ///
    /// Calls `next` with the reply on success, and `completion` with the error on failure.
    private func askAboutCatalog<Value>(
        _ request: CatalogRequest,
        _ completion: @escaping CatalogCompletion<Value>,
        then next: @escaping @Sendable (OwnedReply) -> Void
    ) {
        var batch = RequestBatch()
        FunctionCatalog.key.withUnsafeBytes { key in
            switch request {
            case .version: batch.head(key, tag: 0)
            case .value: batch.get(key, tag: 0)
            case .write(let bytes, let condition):
                bytes.withUnsafeBytes { batch.put(key, $0, tag: 0, condition: condition) }
            }
        }
        session.pipeline.gather(batch, from: shared.service) { result in
            switch result {
            case .success(let replies): next(replies[0])
            case .failure(let error):
                // No bytes decode as a damaged catalog, which FUNCTION FLUSH replaces.
                if case .value(let version) = request, error.isOfLostPages {
                    return next(OwnedReply(.found, version: version, value: []))
                }
                completion(.failure(RESPError(error)))
            }
        }
    }
}
