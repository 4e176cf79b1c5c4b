import Foundation
import GRPCCore
import GRPCProtobuf
import KVAccess
import KVBase
import KVFakeService
import KVRequests
import KVService
import SwiftProtobuf
import Testing

@testable import KVGRPC

private typealias Empty = Google_Protobuf_Empty

/// Checks the rules that hold for every method, whichever handler serves it.
@Suite(.timeLimit(.minutes(5))) struct CallOpenerTests {
    private static let withOneMessage = GRPCMethod.allCases.filter { !$0.isDuplex }

    private static func send(
        _ messages: [some Message],
        to method: GRPCMethod,
        _ grpc: GRPCHarness,
        _ metadata: Metadata = [:]
    ) async -> (code: RPCError.Code, reason: String)? {
        await failure {
            try await grpc.stream(method, metadata) { writer in
                // The server may end the call before all messages are written.
                try? await writer.write(contentsOf: messages)
            } receive: { (answers: RPCAsyncSequence<Empty, any Error>) in
                for try await _ in answers {}
            }
        }
    }

    @Test func `every method of the proto files is served, with its kind of call`() throws {
        let set = try Google_Protobuf_FileDescriptorSet(serializedBytes: Base64.decode(servedDescriptors) ?? [])
        var count = 0
        for file in set.file {
            for service in file.service {
                for described in service.method {
                    let method = try #require(GRPCMethod.byPath["/\(file.package).\(service.name)/\(described.name)"])
                    #expect(method.isDuplex == described.clientStreaming)
                    #expect(method.isStream == described.serverStreaming)
                    count += 1
                }
            }
        }
        #expect(count == GRPCMethod.allCases.count)
    }

    @Test func `an unknown method is unimplemented`() async throws {
        try await GRPCHarness.run { grpc async throws in
            let found = await failure {
                let _: Empty = try await grpc.client.unary(
                    request: ClientRequest(message: Empty()),
                    descriptor: MethodDescriptor(fullyQualifiedService: "kv.v1.KV", method: "Check"),
                    serializer: ProtobufSerializer<Empty>(),
                    deserializer: ProtobufDeserializer<Empty>(),
                    options: .defaults
                ) { try $0.message }
            }
            #expect(found?.code == .unimplemented)
        }
    }

    @Test func `a call with no message or with two is refused`() async throws {
        try await GRPCHarness.run { grpc async throws in
            for method in Self.withOneMessage {
                #expect(await Self.send([Empty](), to: method, grpc)?.code == .invalidArgument, "\(method)")
                #expect(await Self.send([Empty(), Empty()], to: method, grpc)?.code == .internalError, "\(method)")
            }
            #expect(grpc.service.counts.requests == 0)
        }
    }

    @Test(arguments: [GRPCMethod.check, .watch, .reflection, .batch])
    func `a malformed message is an invalid argument`(method: GRPCMethod) async throws {
        try await GRPCHarness.run { grpc async throws in
            // Field 1 of these requests is a string or a message, and this byte is neither.
            let message = Google_Protobuf_BytesValue(Data([0xff]))
            #expect(await Self.send([message], to: method, grpc)?.code == .invalidArgument)
        }
    }

    @Test(arguments: [GRPCMethod.get, .openSession, .check, .scan, .pipeline, .reflection])
    func `the response starts with the client's request id`(method: GRPCMethod) async throws {
        try await GRPCHarness.run { grpc async throws in
            let request = Kv_V1_GetRequest.with { if method == .get { $0.key = Data("k".utf8) } }
            let ids = try await grpc.client.serverStreaming(
                request: ClientRequest(message: request, metadata: ["x-request-id": "7", "traceparent": "00-1-2-01"]),
                descriptor: GRPCHarness.descriptor(method),
                serializer: ProtobufSerializer<Kv_V1_GetRequest>(),
                deserializer: ProtobufDeserializer<Empty>(),
                options: .defaults
            ) { response in
                for try await _ in response.messages {}
                return Array(response.metadata[stringValues: "x-request-id"])
            }
            #expect(ids == ["7"])
        }
    }

    @Test(arguments: [GRPCMethod.watch, .watchChanges, .pipeline, .reflection])
    func `the server ends a stream at its deadline`(method: GRPCMethod) async throws {
        try await GRPCHarness.run { grpc async throws in
            grpc.service.startChanges()
            // The client starts no timer for a timeout in the metadata.
            let found = await failure {
                try await grpc.stream(method, ["grpc-timeout": "50m"]) { writer in
                    try await writer.write(Empty())
                    if method.isDuplex { try? await Task.sleep(for: .seconds(300)) }
                } receive: { (answers: RPCAsyncSequence<Empty, any Error>) in
                    for try await _ in answers {}
                }
            }
            #expect(found?.code == .deadlineExceeded)
            #expect(found?.reason == (method == .pipeline ? "UNKNOWN_OUTCOME" : "TIMEOUT"))
        }
    }

    @Test func `a pipeline with an invalid kv-redirect is refused`() async throws {
        try await GRPCHarness.run { grpc async throws in
            #expect(await Self.send([Empty()], to: .pipeline, grpc, ["kv-redirect": "x"])?.reason == "BAD_REQUEST")
        }
    }

    @Test(arguments: ["v1", "v1alpha"])
    func `reflection answers more requests than its output holds`(version: String) async throws {
        try await GRPCHarness.run { grpc async throws in
            let request = Grpc_Reflection_V1_ServerReflectionRequest.with { $0.fileContainingSymbol = "kv.v1.KV" }
            let service = "grpc.reflection.\(version).ServerReflection"
            let count = try await grpc.client.bidirectionalStreaming(
                request: StreamingClientRequest {
                    try await $0.write(contentsOf: Array(repeating: request, count: 50))
                },
                descriptor: MethodDescriptor(fullyQualifiedService: service, method: "ServerReflectionInfo"),
                serializer: ProtobufSerializer<Grpc_Reflection_V1_ServerReflectionRequest>(),
                deserializer: ProtobufDeserializer<Grpc_Reflection_V1_ServerReflectionResponse>(),
                options: .defaults
            ) { try await $0.messages.reduce(0) { $0 + $1.fileDescriptorResponse.fileDescriptorProto.prefix(1).count } }
            #expect(count == 50)
        }
    }

    // MARK: Logins

    private static func makeAuthenticator() -> Authenticator {
        let (control, grant) = (AccessControl(), AccessGrant(.all, prefix: Array("a".utf8)))
        var state = AccessState()
        _ = state.apply(.bootstrap("root", hash: "rootroot", isRecovery: false))
        _ = state.apply(.addUser("app", isAdministrator: false, passwordHash: "password", grants: [grant]))
        _ = state.apply(.enable(true))
        control.update(state)
        // The delay lets a call's input arrive during its login.
        return Authenticator(
            control,
            hasher: PlainHasher(),
            key: [1],
            now: { 0 },
            pool: { DispatchQueue.global().asyncAfter(deadline: .now() + .milliseconds(20), execute: $0) }
        )
    }

    private static func basic(_ text: String) -> Metadata {
        ["authorization": .string("Basic " + Base64.encode(Array(text.utf8)))]
    }

    @Test func `only the health service needs no login`() async throws {
        try await GRPCHarness.run(authenticator: Self.makeAuthenticator()) { grpc async throws in
            for method in GRPCMethod.allCases where !method.isOpen {
                #expect(await Self.send([Empty()], to: method, grpc)?.reason == "UNAUTHENTICATED", "\(method)")
            }
            let wrong = Self.basic("app:wrong")
            #expect(await Self.send([Empty()], to: .get, grpc, wrong)?.reason == "UNAUTHENTICATED")
            #expect(await Self.send([Empty()], to: .check, grpc, wrong) == nil)
            #expect(grpc.service.counts.requests == 0)
        }
    }

    @Test func `a user has the same rights before and after the login is cached`() async throws {
        for (key, code) in [("a", nil), ("b", RPCError.Code.permissionDenied)] {
            try await GRPCHarness.run(authenticator: Self.makeAuthenticator()) { grpc async throws in
                // This value is larger than the flow-control window, which stays closed during the login.
                let value = String(repeating: "v", count: 2 << 20)
                for _ in 0..<2 {
                    #expect(
                        await failure { _ = try await grpc.put(key, value, Self.basic("app:password")) }?.code == code
                    )
                }
            }
        }
    }

    @Test(arguments: [GRPCMethod.scan, .pipeline, .reflection, .openSession])
    func `input that ends during the login is served`(method: GRPCMethod) async throws {
        try await GRPCHarness.run(authenticator: Self.makeAuthenticator()) { grpc async throws in
            #expect(await Self.send([Empty()], to: method, grpc, Self.basic("root:rootroot")) == nil)
        }
    }
}

private struct PlainHasher: PasswordHashing {
    func hash(_ password: [UInt8]) -> String? { String(decoding: password, as: UTF8.self) }
    func verify(_ password: [UInt8], against hash: String) -> Bool { self.hash(password) == hash }
}
