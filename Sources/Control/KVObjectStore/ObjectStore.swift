/// Named, immutable byte strings in a folder or in an S3 bucket.
///
/// An object appears whole or not at all, and is durable when the call that wrote it returns. If a write fails with
/// `unavailable`, the object may still appear. `ObjectName` has the rules for names.
///
/// Every call ends in bounded time, and ends early with `cancelled` if its task is cancelled.
package protocol ObjectStore: Sendable {
    /// The folder or the `s3://` address, for messages.
    var location: String { get }

    /// Creates the folder, or checks that the bucket exists; call it once, when the operator chooses the destination.
    ///
    /// The folder's parent must exist. No other call creates the folder, so an unmounted share is an error and never
    /// fills the local disk.
    func prepare() async throws(ObjectStoreError)

    /// Writes an object, replacing any object of that name.
    func put(_ name: String, _ bytes: [UInt8]) async throws(ObjectStoreError)

    /// Writes an object unless the name is taken.
    ///
    /// Of several concurrent writers, one succeeds. On an S3 server without conditional writes, two writers can both
    /// succeed if their requests overlap.
    /// - Throws: `exists` if the name is taken.
    func putIfAbsent(_ name: String, _ bytes: [UInt8]) async throws(ObjectStoreError)

    /// Writes an object of any size in bounded memory, replacing any object of that name.
    ///
    /// `next` returns the next piece, or nil at the end. If `next` throws, the store stays unchanged.
    /// - Throws: `ObjectStoreError`, or the error of `next`.
    func upload(_ name: String, from next: () async throws -> [UInt8]?) async throws

    /// Reads an object of any size in bounded memory, and passes its pieces to `receive` in order.
    ///
    /// The pieces are the whole object only if the call returns without an error.
    /// - Throws: `ObjectStoreError`, or the error of `receive`.
    func download(_ name: String, to receive: ([UInt8]) async throws -> Void) async throws

    /// Reads only the start of an object, and fails as a download would.
    func checkReadable(_ name: String) async throws(ObjectStoreError)

    /// Lists up to `countMax` objects whose names start with `prefix` and sort after `start`, in byte order.
    func list(prefix: String, after start: String?, countMax: Int) async throws(ObjectStoreError) -> ObjectPage

    /// Deletes any number of objects, in no particular order; a missing object is not an error.
    func delete(_ names: [String]) async throws(ObjectStoreError)

    /// Frees the space of unfinished uploads that are older than `age`, and returns their number.
    ///
    /// A killed process leaves such uploads behind. Listings do not show them. A bucket also holds the uploads of other
    /// programs, so `isOwn` must accept the object's name. A folder recognizes its own temporary files.
    @discardableResult
    func removeAbandonedUploads(
        olderThan age: Duration,
        where isOwn: (String) -> Bool
    ) async throws(ObjectStoreError) -> Int
}

package struct StoredObject: Sendable, Equatable {
    package var name: String
    /// The number of bytes that a download yields.
    package var size: UInt64
    /// Whether the object has an archive storage class, so that only a temporary copy of it can be readable.
    package var isArchived: Bool

    package init(name: String, size: UInt64, isArchived: Bool = false) {
        self.name = name
        self.size = size
        self.isArchived = isArchived
    }
}

package struct ObjectPage: Sendable, Equatable {
    /// The most objects that S3 returns for one request.
    package static let countMax = 1000

    package var objects: [StoredObject]
    /// Whether to ask again, after the last name; a truncated page is never empty.
    package var isTruncated: Bool

    package init(objects: [StoredObject], isTruncated: Bool) {
        self.objects = objects
        self.isTruncated = isTruncated
    }
}

extension ObjectStore {
    /// Reads a whole object into memory.
    /// - Throws: `damaged` if the object has more than `sizeMax` bytes.
    package func get(_ name: String, sizeMax: Int = 256 << 20) async throws(ObjectStoreError) -> [UInt8] {
        var bytes: [UInt8] = []
        do {
            try await download(name) { piece in
                guard piece.count <= sizeMax - bytes.count else {
                    throw ObjectStoreError.damaged(name, in: location, "it has more than \(sizeMax) bytes")
                }
                bytes += piece
            }
        } catch {
            throw ObjectStoreError(error)
        }
        return bytes
    }

    /// Like `get`, but returns nil if the object does not exist.
    package func getIfPresent(_ name: String, sizeMax: Int = 256 << 20) async throws(ObjectStoreError) -> [UInt8]? {
        do throws(ObjectStoreError) {
            return try await get(name, sizeMax: sizeMax)
        } catch {
            guard error.kind == .notFound else { throw error }
            return nil
        }
    }

    /// Lists all objects whose names start with `prefix` and sort after `start`, in byte order.
    package func listAll(prefix: String, after start: String? = nil) async throws(ObjectStoreError) -> [StoredObject] {
        var objects: [StoredObject] = []
        while true {
            let page = try await list(prefix: prefix, after: objects.last?.name ?? start, countMax: ObjectPage.countMax)
            objects += page.objects
            guard page.isTruncated else { return objects }
        }
    }
}
