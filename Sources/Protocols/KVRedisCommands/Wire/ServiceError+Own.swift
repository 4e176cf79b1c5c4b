import KVRequests

extension ServiceError {
    /// Whether the error follows from the command and its keys alone, so that Redis would fail the command too.
    var isCommandsOwn: Bool {
        [.wrongType, .notAnInteger, .notANumber, .notFound, .permissionDenied, .badRequest, .outOfRange].contains(code)
    }
}
