internal import HoldfastEntities
package import HoldfastPrimitives
package import HoldfastProtocol
public import Tracing

/// The spans of requests: one for each, from its first attempt to its answer.
///
/// Costs nothing unless a tracer was bootstrapped before the node or client was created.
package enum RequestTrace {
    package static func span(
        _ request: Request, _ tracer: any Tracer, _ body: (Request) async -> Response
    ) async -> Response {
        await tracer.withAnySpan(name(request), ofKind: .client) { span in
            span.attributes.set("holdfast.request", value: .string(kind(request)))
            let response = await body(request.traced(by: tracer.traceparent(of: span.context) ?? request.traceparent))
            describe(response, on: span)
            return response
        }
    }

    /// Kinds and commands only, without entity ids, so that the number of names stays small.
    private static func name(_ request: Request) -> String {
        switch request {
        case .command(let command): "\(command.kind) \(command.name)"
        case .query(let query): "\(query.kind) \(query.name.isEmpty ? "state" : query.name)"
        case .history(let history): "\(history.kind) events"
        case .shard(let question): "\(question.kind) shard"
        case .cluster: "cluster"
        }
    }

    private static func kind(_ request: Request) -> String {
        switch request {
        case .command: "command"
        case .query: "query"
        case .history: "history"
        case .shard: "shard"
        case .cluster: "cluster"
        }
    }

    private static func describe(_ response: Response, on span: any Tracing.Span) {
        switch response {
        case .committed(let committed):
            span.attributes.set("holdfast.outcome", value: .string("committed"))
            span.attributes.set("holdfast.index", value: .int64(Int64(clamping: committed.index.rawValue)))
            span.attributes.set("holdfast.term", value: .int64(Int64(clamping: committed.term.rawValue)))
        case .answered, .document: span.attributes.set("holdfast.outcome", value: .string("answered"))
        case .refused: span.attributes.set("holdfast.outcome", value: .string("refused"))
        case .failed(let failure):
            span.attributes.set("holdfast.outcome", value: .string("failed"))
            span.setStatus(SpanStatus(code: .error, message: failure.failure.code.rawValue))
        }
    }
}

extension Tracer {
    /// Nil if the tracer does not support W3C Trace Context. Its other fields do not travel between nodes.
    package func traceparent(of context: InstrumentationContext) -> Traceparent? {
        var fields: [String: String] = [:]
        inject(context, into: &fields, using: TraceFields())
        return fields["traceparent"].flatMap(Traceparent.init)?.with(state: fields["tracestate"])
    }

    package func context(of parent: Traceparent) -> InstrumentationContext {
        var context = InstrumentationContext.topLevel
        var fields = ["traceparent": parent.description]
        fields["tracestate"] = parent.state
        extract(fields, into: &context, using: TraceFields())
        return context
    }
}

private struct TraceFields: Injector, Extractor {
    func inject(_ value: String, forKey key: String, into fields: inout [String: String]) { fields[key] = value }

    func extract(key: String, from fields: [String: String]) -> String? { fields[key] }
}

/// The tracer that the program has bootstrapped (`InstrumentationSystem.bootstrap`); nil without one.
public func bootstrappedTracer() -> (any Tracer)? {
    let tracer = InstrumentationSystem.tracer
    return tracer is NoOpTracer ? nil : tracer
}
