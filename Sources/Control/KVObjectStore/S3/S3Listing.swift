import KVBase

/// Builds one page from the answers to ListObjectsV2.
///
/// An answer may be short or empty although more keys follow, and may have keys that are not object names.
struct S3Listing {
    /// Bounds the requests for one page if a server sends tokens without end.
    private static let requestsMax = 10_000
    private static let archiveClasses: Set = ["GLACIER", "DEEP_ARCHIVE"]

    private let root: String
    private let prefix: String
    private let start: String?
    private let countMax: Int
    private let location: String
    private var requests = 0
    private(set) var page = ObjectPage(objects: [], isTruncated: false)
    /// The next request; nil once the page is complete.
    private(set) var request: S3Request?

    /// Lists the names below the key prefix `root`.
    init(root: String, prefix: String, start: String?, countMax: Int, location: String) {
        self.root = root
        self.prefix = prefix
        self.start = start
        self.countMax = min(max(1, countMax), ObjectPage.countMax)
        self.location = location
        var query = ["list-type": "2", "prefix": root + prefix, "max-keys": String(self.countMax)]
        query["start-after"] = start.map { root + $0 }
        request = S3Request(method: "GET", query: query, answer: "ListBucketResult")
    }

    mutating func add(_ answer: S3Document?) throws(ObjectStoreError) {
        guard let answer, let isTruncated = answer["IsTruncated"].flatMap(Bool.init) else {
            throw failure("does not say whether it is complete")
        }
        for entry in answer.all("Contents") {
            guard let key = entry["Key"], let size = entry["Size"].flatMap({ UInt64($0) }) else {
                throw failure("has an entry without a key or a size")
            }
            let name = String(decoding: key.utf8.dropFirst(root.utf8.count), as: UTF8.self)
            guard key.utf8.starts(with: (root + prefix).utf8), ObjectName.isValid(name), name > start ?? "" else {
                continue
            }
            let isArchived = Self.archiveClasses.contains(entry["StorageClass"] ?? "")
            page.objects.append(StoredObject(name: name, size: size, isArchived: isArchived))
        }
        guard isTruncated, page.objects.isEmpty else {
            let objects = page.objects.ordered { $0.name < $1.name }
            page = ObjectPage(
                objects: Array(objects.prefix(countMax)),
                isTruncated: isTruncated || objects.count > countMax
            )
            request = nil
            return
        }
        requests += 1
        guard let token = answer["NextContinuationToken"], token != request?.query["continuation-token"],
            requests < Self.requestsMax
        else { throw failure("does not advance") }
        request?.query["continuation-token"] = token
        request?.query["max-keys"] = String(ObjectPage.countMax)
    }

    private func failure(_ reason: String) -> ObjectStoreError {
        ObjectStoreError(.invalid, "the listing of \(location) \(reason); use a server that supports ListObjectsV2")
    }
}
