import GRPCCore
import KVRequests

// Implements the kv.v1.KV methods that read and write the elements of collections.

extension GRPCServerContext {
    func readElements(
        request: ServerRequest<Kv_V1_ReadElementsRequest>,
        context: ServerContext
    ) async throws -> ServerResponse<Kv_V1_ReadElementsResponse> {
        await serveElements(.readElements, request, context, reader.add)
    }

    func replaceElements(
        request: ServerRequest<Kv_V1_ReplaceElementsRequest>,
        context: ServerContext
    ) async throws -> ServerResponse<Kv_V1_ReplaceElementsResponse> {
        await serveElements(.replaceElements, request, context, reader.add)
    }

    func addElements(
        request: ServerRequest<Kv_V1_AddElementsRequest>,
        context: ServerContext
    ) async throws -> ServerResponse<Kv_V1_AddElementsResponse> {
        await serveElements(.addElements, request, context, reader.add)
    }

    func removeElements(
        request: ServerRequest<Kv_V1_RemoveElementsRequest>,
        context: ServerContext
    ) async throws -> ServerResponse<Kv_V1_RemoveElementsResponse> {
        await serveElements(.removeElements, request, context, reader.add)
    }

    func popElements(
        request: ServerRequest<Kv_V1_PopElementsRequest>,
        context: ServerContext
    ) async throws -> ServerResponse<Kv_V1_PopElementsResponse> {
        await serveElements(.popElements, request, context, reader.add)
    }

    func incrementElement(
        request: ServerRequest<Kv_V1_IncrementElementRequest>,
        context: ServerContext
    ) async throws -> ServerResponse<Kv_V1_IncrementElementResponse> {
        await serveElements(.incrementElement, request, context, reader.add)
    }

    private func serveElements<Message, Response: ElementsResponse>(
        _ method: GRPCMethod,
        _ request: ServerRequest<Message>,
        _ context: ServerContext,
        _ add: (Message, inout RequestBatch, _ tag: UInt64) throws(GRPCFailure) -> Asked
    ) async -> ServerResponse<Response> {
        await serveOne(method, request, context, add) { reply, asked throws(GRPCFailure) in
            guard case .elements(let plan) = asked else { preconditionFailure("\(method) asked for \(asked)") }
            return try Response(reply, plan)
        }
    }
}
