import KVBase
import KVClient
import KVRedisFormat
import KVTransfer

/// Copies function libraries into the cluster; each replaces a library of the same name.
actor LibraryCopy {
    /// The code of libraries by name.
    typealias Sources = [String: [UInt8]]

    private let client: KVClient
    private var copied: Sources = [:]
    /// The last refused code of each library, so that it is reported once.
    private var reported: Sources = [:]

    init(to client: KVClient) { self.client = client }

    /// Loads an export's libraries one by one, because storing their record would delete the cluster's other libraries.
    static func diversion(to client: KVClient) -> RecordDiversion {
        RecordDiversion(key: StoredLibrary.catalogKey) { catalog in
            let stored = try catalog.withUnsafeBytes(StoredLibrary.decodeCatalog)
            let sources = Sources(stored.map { ($0.name, $0.source) }) { $1 }
            let refused = try BlockingTarget(client: client).wait {
                try await LibraryCopy(to: $0).copy(sources, areAll: false)
            }
            if let first = refused.first { throw Refusal(description: "the cluster refuses \(first.name)") }
        }
    }

    private struct Refusal: Error, CustomStringConvertible {
        let description: String
    }

    /// Loads the libraries that have changed, and returns those that the cluster refuses.
    ///
    /// If these `areAll` that the source has, the other libraries that this import has copied are deleted.
    func copy(_ sources: Sources, areAll: Bool) async throws -> [MissingPart] {
        var refusals: [String: String] = [:]
        for name in Array(copied.keys) where areAll && sources[name] == nil {
            let refusal = try await run(["DELETE"], Array(name.utf8))
            if refusal != "Library not found" { refusals[name] = refusal }
            copied[name] = nil
        }
        // A function that has moved is refused in its new library until its old library is replaced.
        var hasProgressed = true
        while exchange(&hasProgressed, with: false) {
            for (name, source) in sources.ordered(by: { $0.key < $1.key }) where copied[name] != source {
                refusals[name] = try await run(["LOAD", "REPLACE"], source)
                if refusals[name] == nil { (copied[name], hasProgressed) = (source, true) }
            }
        }
        var parts: [MissingPart] = []
        for (name, message) in refusals.ordered(by: { $0.key < $1.key })
        where reported.updateValue(sources[name] ?? [], forKey: name) != sources[name] ?? [] {
            let shown = "the function library \(shownText(Array(name.utf8))) (\(message))"
            parts.append(MissingPart(name: shown, reason: LeftOut.refused))
        }
        return parts
    }

    /// Returns the cluster's message if it refuses the subcommand of FUNCTION.
    private func run(_ words: [String], _ argument: [UInt8]) async throws -> String? {
        do {
            // Both subcommands are as safe to repeat as a read.
            _ = try await client.execute((["FUNCTION"] + words).map { Array($0.utf8) } + [argument], isRead: true)
            return nil
        } catch {
            guard case .rejected(_, let message) = error else { throw error }
            return message
        }
    }
}
