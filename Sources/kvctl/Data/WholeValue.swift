import KVClient

/// All elements of a key's value, for `kvctl get`.
struct WholeValue {
    /// The maximum number of elements that `kvctl get` loads.
    ///
    /// For larger collections, use `kvctl export`, which streams the elements.
    static let elementsMax = 1_000_000
    static let bytesMax = 256 << 20

    private(set) var type = KeyType.string
    /// Lists and streams keep their order; sorted sets are ordered by score, and other types by member.
    private(set) var elements: [ValueElement] = []

    /// Reads a value; nil if the key is absent.
    static func read(_ key: [UInt8], _ client: KVClient, _ consistency: KVClient.Consistency) async throws -> Self? {
        do throws(ClientError) {
            return try await client.get(key, consistency: consistency).map(WholeValue.init(string:))
        } catch {
            guard error.isWrongType else { throw error }
        }
        return try await WholeValue(ValuePages(key: key, client, consistency))
    }

    private init(string: [UInt8]) { elements = [ValueElement(string)] }

    /// Gathers the pages of a value; nil if the key is absent.
    init?(_ pages: ValuePages) async throws {
        var pages = pages
        var bytes = 0
        while let step = try await pages.next() {
            guard case .page(let page, let isFirst) = step else { return nil }
            if isFirst { (type, elements, bytes) = (page.type, [], 0) }
            elements += page.elements
            bytes += page.elements.reduce(0) { $0 + $1.byteCount }
            guard page.count <= Self.elementsMax, bytes <= Self.bytesMax else { throw Self.tooLarge(page) }
        }
        guard !pages.isTorn else {
            throw CtlFailure(.error, "changed", "the \(type.rawValue) kept changing while it was read; try again")
        }
        guard !type.traits.isPagedByIndex else { return }
        elements.sort { $0.score == $1.score ? $0.member.lexicographicallyPrecedes($1.member) : $0.score < $1.score }
    }

    /// The value if it is a string.
    var string: [UInt8]? { type == .string ? elements.first?.member : nil }

    /// Prints a collection.
    func show(key: [UInt8]) throws {
        guard !printsTable else { return write(elements.map(line).joined()) }
        try writeJSON(Payload(key: JSONBytes(key), type: type.rawValue, elements: elements.map(payload)))
    }

    private func line(_ element: ValueElement) -> String {
        switch type {
        case .hash, .stream: "\(shownText(element.member))\t\(shownText(element.value))\n"
        case .sortedSet: "\(shownText(element.member))\t\(element.scoreText)\n"
        default: "\(shownText(element.member))\n"
        }
    }

    private struct Payload: Encodable {
        struct Element: Encodable {
            let member: JSONBytes
            let value: JSONBytes?
            /// The score as a string, because a JSON number cannot represent infinity.
            let score: String?
            let expiresAt: UInt64?
        }
        let key: JSONBytes
        let type: String
        let elements: [Element]
    }

    private func payload(_ element: ValueElement) -> Payload.Element {
        Payload.Element(
            member: JSONBytes(element.member),
            value: type.traits.hasValues ? JSONBytes(element.value) : nil,
            score: type.traits.hasScores ? element.scoreText : nil,
            expiresAt: element.expiresAt > 0 ? element.expiresAt : nil
        )
    }

    private static func tooLarge(_ page: ValuePage) -> CtlFailure {
        CtlFailure(
            .error,
            "too_large",
            "the \(page.type.rawValue) of \(page.count) elements is over the limit of get (\(elementsMax) elements, "
                + "\(bytesMax >> 20) MiB); use kvctl export --prefix KEY"
        )
    }
}
