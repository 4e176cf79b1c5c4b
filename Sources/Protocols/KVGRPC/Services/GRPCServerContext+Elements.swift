import GRPCCore
import KVRequests

// Implements the kv.v1.KV methods that read and write the elements of collections.

extension GRPCServerContext {
    func readElements(
        request: ServerRequest<Kv_V1_ReadElementsRequest>,
        context: ServerContext
    ) async throws -> ServerResponse<Kv_V1_ReadElementsResponse> {
        await serveElements(.readElements, request.metadata, context) { batch throws(GRPCFailure) in
            try reader.add(request.message, to: &batch, tag: 0)
        }
    }

    func replaceElements(
        request: ServerRequest<Kv_V1_ReplaceElementsRequest>,
        context: ServerContext
    ) async throws -> ServerResponse<Kv_V1_ReplaceElementsResponse> {
        await serveElements(.replaceElements, request.metadata, context) { batch throws(GRPCFailure) in
            try reader.add(request.message, to: &batch, tag: 0)
        }
    }

    func addElements(
        request: ServerRequest<Kv_V1_AddElementsRequest>,
        context: ServerContext
    ) async throws -> ServerResponse<Kv_V1_AddElementsResponse> {
        await serveElements(.addElements, request.metadata, context) { batch throws(GRPCFailure) in
            try reader.add(request.message, to: &batch, tag: 0)
        }
    }

    func removeElements(
        request: ServerRequest<Kv_V1_RemoveElementsRequest>,
        context: ServerContext
    ) async throws -> ServerResponse<Kv_V1_RemoveElementsResponse> {
        await serveElements(.removeElements, request.metadata, context) { batch throws(GRPCFailure) in
            try reader.add(request.message, to: &batch, tag: 0)
        }
    }

    func popElements(
        request: ServerRequest<Kv_V1_PopElementsRequest>,
        context: ServerContext
    ) async throws -> ServerResponse<Kv_V1_PopElementsResponse> {
        await serveElements(.popElements, request.metadata, context) { batch throws(GRPCFailure) in
            try reader.add(request.message, to: &batch, tag: 0)
        }
    }

    func incrementElement(
        request: ServerRequest<Kv_V1_IncrementElementRequest>,
        context: ServerContext
    ) async throws -> ServerResponse<Kv_V1_IncrementElementResponse> {
        await serveElements(.incrementElement, request.metadata, context) { batch throws(GRPCFailure) in
            try reader.add(request.message, to: &batch, tag: 0)
        }
    }

    private func serveElements<Response: ElementsResponse>(
        _ method: GRPCMethod,
        _ metadata: Metadata,
        _ context: ServerContext,
        _ fill: (inout RequestBatch) throws(GRPCFailure) -> Asked
    ) async -> ServerResponse<Response> {
        await serve(method, metadata, context) { call throws(GRPCFailure) in
            try await one(call, fill) { (reply, asked) throws(GRPCFailure) in
                guard case .elements(let plan) = asked else { preconditionFailure("\(method) asked for \(asked)") }
                return try Response(reply, plan)
            }
        }
    }
}
