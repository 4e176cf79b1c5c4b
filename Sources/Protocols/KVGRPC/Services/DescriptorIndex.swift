import FoundationEssentials
import KVBase
import SwiftProtobuf

/// The descriptors of all served files, indexed by file name and by symbol.
struct DescriptorIndex: Sendable {
    private struct File {
        var bytes: Data
        var dependencies: [String]
    }

    static let served = DescriptorIndex(Base64.decode(servedDescriptors) ?? [])

    private(set) var services: [String] = []
    private var files: [String: File] = [:]
    private var fileOfSymbol: [String: String] = [:]

    /// Indexes a serialized `FileDescriptorSet`; malformed bytes give an empty index.
    init(_ bytes: [UInt8]) {
        guard let set = try? Google_Protobuf_FileDescriptorSet(serializedBytes: bytes) else { return }
        for file in set.file {
            guard let bytes: Data = try? file.serializedBytes() else { continue }
            files[file.name] = File(bytes: bytes, dependencies: file.dependency)
            let package = file.package.isEmpty ? "" : file.package + "."
            for service in file.service {
                services.append(package + service.name)
                add(package + service.name, file.name)
                for method in service.method { add("\(package)\(service.name).\(method.name)", file.name) }
            }
            for message in file.messageType { add(message, package, file.name) }
            for kind in file.enumType { add(package + kind.name, file.name) }
        }
        services.sort()
    }

    private mutating func add(_ symbol: String, _ file: String) { fileOfSymbol[symbol] = file }

    private mutating func add(_ message: Google_Protobuf_DescriptorProto, _ prefix: String, _ file: String) {
        let name = prefix + message.name
        add(name, file)
        for inner in message.nestedType { add(inner, name + ".", file) }
        for kind in message.enumType { add("\(name).\(kind.name)", file) }
    }

    func answer(
        _ request: Grpc_Reflection_V1_ServerReflectionRequest
    ) -> Grpc_Reflection_V1_ServerReflectionResponse {
        var response = Grpc_Reflection_V1_ServerReflectionResponse()
        response.validHost = request.host
        response.originalRequest = request
        switch request.messageRequest {
        case .fileByFilename(let name): fill(&response, file: name, asked: "file '\(name)'")
        case .fileContainingSymbol(let symbol):
            fill(&response, file: fileOfSymbol[symbol], asked: "symbol '\(symbol)'")
        case .listServices:
            response.listServicesResponse.service = services.map { name in
                var service = Grpc_Reflection_V1_ServiceResponse()
                service.name = name
                return service
            }
        case .allExtensionNumbersOfType(let type):
            if fileOfSymbol[type] == nil {
                refuse(&response, .notFound, "unknown type '\(type)'")
            } else {
                response.allExtensionNumbersResponse.baseTypeName = type
            }
        case .fileContainingExtension: refuse(&response, .notFound, "this server has no protobuf extensions")
        case nil: refuse(&response, .invalidArgument, "the reflection request is empty")
        }
        return response
    }

    /// Adds the file and its dependencies to the response.
    private func fill(
        _ response: inout Grpc_Reflection_V1_ServerReflectionResponse,
        file name: String?,
        asked: String
    ) {
        guard let name, files[name] != nil else { return refuse(&response, .notFound, "unknown \(asked)") }
        var (seen, open): (Set<String>, [String]) = ([name], [name])
        var found: [Data] = []
        while let next = open.popLast() {
            guard let file = files[next] else { continue }
            found.append(file.bytes)
            for dependency in file.dependencies where seen.insert(dependency).inserted { open.append(dependency) }
        }
        response.fileDescriptorResponse.fileDescriptorProto = found
    }

    private func refuse(
        _ response: inout Grpc_Reflection_V1_ServerReflectionResponse,
        _ code: GRPCStatus.Code,
        _ message: String
    ) {
        response.errorResponse.errorCode = Int32(code.rawValue)
        response.errorResponse.errorMessage = message
    }
}
