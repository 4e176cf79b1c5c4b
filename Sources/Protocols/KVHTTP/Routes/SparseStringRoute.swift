import HTTPTypes
import Hummingbird
import KVBase
import KVJSON
import KVRequests

extension HTTPCall {
    /// A response has at most this many reads of `sparseReadBytes` each.
    private static let sparseReadsMax = 32
    private static let sparseReadBytes = 64 << 10

    /// `GET /v1/collections?key=&sparse=true`: a page of a string without its zeros, at the cost of its stored size.
    func readSparseString(_ key: [UInt8]) async throws(HTTPFailure) -> Response {
        guard var offset = Int(target.text("cursor") ?? "0"), offset >= 0 else {
            throw .badRequest("'cursor' must be the cursor of the previous page")
        }
        let consistency = try consistency(target)
        let head = try await read { batch in key.withUnsafeBytes { batch.head($0, tag: 0, consistency: consistency) } }
        guard head.outcome == .found else { throw .noSuchKey }
        guard head.type == .string else { throw HTTPFailure(ServiceError.wrongType) }
        func ask(_ command: CollectionCommand, _ numbers: Int...) async throws(HTTPFailure) -> CollectionResult {
            let arguments = [key] + numbers.map { Array(String($0).utf8) }
            let reply = try await read { $0.collection(command, arguments, tag: 0, consistency: consistency) }
            guard reply.version == head.version else {
                throw HTTPFailure(ServiceError(.conflict, "the string changed while it was read; read it again"))
            }
            do throws(ServiceError) { return try CollectionResult(reply) } catch { throw HTTPFailure(error) }
        }
        let (length, pageBytes) = (Int(head.integer), service.requestLimits.strings.pageSize.bytes)
        var ranges: [(offset: Int, bytes: [UInt8])] = []
        for _ in 0..<Self.sparseReadsMax where offset < length {
            guard case .integer(let bit) = try await ask(.bitpos, 1, offset), bit >= 0 else {
                offset = length
                break
            }
            let start = max(offset, Int(bit / 8) / pageBytes * pageBytes)
            offset = start + Self.sparseReadBytes
            guard case .bytes(let bytes) = try await ask(.getRange, start, offset - 1) else {
                throw HTTPFailure(ServiceError(.internalError, "a range of a string came without its bytes"))
            }
            for range in bytes.withUnsafeBytes({ $0.rangesWithoutZeros(pageBytes: pageBytes) }) {
                ranges.append((start + range.lowerBound, Array(bytes[range])))
            }
        }
        return .json { json in
            json.field("type", "string")
            json.field("version", String(head.version))
            if head.expiresAt != 0 { json.field("expiresAt", head.expiresAt) }
            json.field("length", length)
            json.field("ranges", objects: ranges) { json, range in
                json.field("offset", range.offset)
                json.field("value64", base64: range.bytes)
            }
            if offset < length { json.field("cursor", String(offset)) }
        }
    }
}
