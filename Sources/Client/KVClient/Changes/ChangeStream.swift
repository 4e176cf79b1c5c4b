/// One element of a ``ChangeStream``.
public enum ChangeUpdate: Sendable, Equatable {
    /// A watched key has changed.
    case change(ChangeEvent)
    /// Reports how far the stream has got; store the position to resume later.
    ///
    /// `hasMore` says whether more changes are already waiting.
    case progress(ChangePosition, hasMore: Bool)
    /// No node served the stream within the request timeout.
    ///
    /// If you keep reading, the stream resumes without a gap.
    case interrupted(ClientError)
    /// The changes that would come next are no longer kept, so the stream ends.
    ///
    /// List the keys again, and watch from the listing's position.
    case compacted(oldest: ChangePosition)
}

/// The changes to some keys, in order for each key.
///
/// If a node fails or stays silent, the stream resumes at another node, and neither misses nor repeats an event. It
/// fetches a page only when the previous page has been consumed. To end it, leave the loop or cancel the task.
public struct ChangeStream: AsyncSequence, Sendable {
    /// The stream's elements.
    public typealias Element = ChangeUpdate

    let reader: ChangeReader

    /// Starts reading at the stream's first position.
    public func makeAsyncIterator() -> Iterator { Iterator(reader: reader) }

    /// Reads a ``ChangeStream``.
    public struct Iterator: AsyncIteratorProtocol {
        /// Nil once the stream has ended.
        private var reader: ChangeReader?
        private var unread: ArraySlice<ChangeUpdate> = []
        private var hasStarted = false

        fileprivate init(reader: ChangeReader) { self.reader = reader }

        /// The next update; nil after `compacted`, after an error, and if the task is cancelled.
        /// - Throws: `ClientError` if the cluster refuses the stream, or if no node serves its first request in time.
        public mutating func next() async throws(ClientError) -> ChangeUpdate? {
            if let update = unread.popFirst() { return update }
            guard var active = reader.take() else { return nil }
            let step: ChangeReader.Step
            do throws(ClientError) {
                step = try await active.next()
            } catch {
                guard Task.isCancelled else { throw error }
                return nil
            }
            switch step {
            case .compacted(let oldest): return .compacted(oldest: oldest)
            case .failed(let error):
                guard hasStarted else { throw error }
                unread = [.interrupted(error)]
            case .page(let page):
                hasStarted = true
                unread = (page.events.map(ChangeUpdate.change) + [.progress(page.position, hasMore: page.hasMore)])[...]
            }
            reader = active
            return unread.popFirst()
        }
    }
}

extension KVClient {
    /// Streams the changes after `position` that match a query; nothing is sent until you read the stream.
    ///
    /// The stream goes over HTTP, so the client needs HTTP endpoints. Each stream that is being read uses one
    /// connection.
    public func changes(_ query: ChangeQuery, from position: ChangePosition = .now) -> ChangeStream {
        ChangeStream(reader: ChangeReader(self, query, from: position))
    }

    /// Streams the changes after `position` to all keys that start with `prefix`.
    public func changes(prefix: some BytesConvertible, from position: ChangePosition = .now) -> ChangeStream {
        changes(ChangeQuery(prefix: prefix.storedBytes), from: position)
    }

    /// Streams the changes to one key, starting after `position`.
    public func changes(key: some BytesConvertible, from position: ChangePosition = .now) -> ChangeStream {
        changes(ChangeQuery(key: key.storedBytes), from: position)
    }
}
