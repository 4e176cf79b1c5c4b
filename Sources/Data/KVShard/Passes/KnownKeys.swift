package import KVBase
package import KVRequests

/// The keys that a job names before it runs.
package struct KnownKeys: Sendable {
    /// Each key's slot, and its row key if the job is likely to read it.
    package private(set) var all: [(slot: Slot, rowKey: [UInt8]?)] = []

    package init(_ request: UnsafeRawBufferPointer, _ runner: (any ProgramRunner)?) {
        // A malformed request is refused when it runs.
        try? add(Request(request, from: .logged), runner)
    }

    /// Adds a slot of which no key is read.
    package mutating func add(_ slot: Slot) { all.append((slot, nil)) }

    private mutating func add(_ request: Request, _ runner: (any ProgramRunner)?) throws {
        switch request.body {
        case .across(let inner): try add(Request(inner, from: .logged), runner)
        case .claim(let stamp, let inner):
            all.append((request.slot, RecordRows.claim(of: stamp.client)))
            try add(Request(inner, from: .logged), runner)
        case .transaction(let inner), .sequence(let inner):
            for part in try Request.requests(ofTransaction: inner) { try add(part, runner) }
        case .program(let code): for key in runner?.declaredKeys(of: code) ?? [] { key.withUnsafeBytes { add($0) } }
        case .collection(let collection): collection.forEachKey(first: request.key) { add($0) }
        case .rename(let destination, _):
            add(request.key)
            add(destination)
        default:
            if request.operation == .check || Decision.readsRow(request) {
                add(request.key)
                if request.absenceRevision != nil { all.append((request.slot, RoundRows.removal(of: request.key))) }
                if let upload = request.upload { add(upload.key) }
            } else {
                add(request.slot)
            }
        }
    }

    private mutating func add(_ key: UnsafeRawBufferPointer) { all.append((Slot(key: key), TabletRows.key(key))) }
}
