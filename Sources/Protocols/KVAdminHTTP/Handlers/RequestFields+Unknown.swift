import KVAdminModel
import KVHTTP

extension RequestFields {
    /// Refuses the fields that the type of `model` lacks, instead of silently ignoring them.
    func refuseFields(unknownTo model: some Encodable) throws(HTTPFailure) {
        let known = ResponseFields(of: model).all.map(\.name)
        guard let unknown = names.first(where: { !known.contains($0) }) else { return }
        throw .badRequest("unknown field '\(unknown)' in the body")
    }
}
