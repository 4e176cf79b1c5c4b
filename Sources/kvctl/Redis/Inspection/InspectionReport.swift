import SystemPackage

/// The result of `--check` or `--verify`.
protocol InspectionReport: Encodable, Sendable {
    var text: String { get }
    /// The reason to exit with another code than 0, if any.
    var failure: CtlFailure? { get }
}

extension InspectionReport {
    func show() throws {
        try present(self, failure: failure) {
            write(text)
            if let failure { write("kvctl: \(failure.message)\n", to: .standardError) }
        }
    }
}
