import SystemPackage

/// The result of `--check` or `--verify`.
protocol InspectionReport: Encodable, Sendable {
    /// The report for people.
    var text: String { get }
    /// The reason to exit with another code than 0, if any.
    var failure: CtlFailure? { get }
}

extension InspectionReport {
    func show(as format: OutputFormat) throws -> CtlExit {
        switch format {
        case .json:
            try writeJSON(self, ok: failure == nil, error: failure.map { .init(code: $0.code, message: $0.message) })
        case .table:
            write(text)
            if let failure { write("kvctl: \(failure.message)\n", to: .standardError) }
        }
        return failure?.exit ?? .ok
    }
}
