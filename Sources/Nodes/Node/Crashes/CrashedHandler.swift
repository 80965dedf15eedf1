package import HoldfastClient
internal import HoldfastDirectory
internal import HoldfastEntities
internal import HoldfastPrimitives
internal import HoldfastProtocol
internal import HoldfastTransport
internal import Logging

extension Node: HandlerCrashSource {
    package var unreportedCrash: HandlerCall? {
        get async { try? await onLoop { $0.executionFile?.crashedHandler } }
    }

    /// Pauses the consumer or effect handler that has crashed this node's last process, because the same event or
    /// effect would end one node after another. Nothing is paused if another node has since completed that call.
    func pauseCrashedHandler() async {
        guard let call = await unreportedCrash else { return }
        var backoff = Backoff(pauses: .milliseconds(50)...(.seconds(1)))
        var isLogged = false
        while !Task.isCancelled {
            do {
                try await waitUntilReady()
                switch call {
                case .change(let consumer, let place): try await pause(consumer: consumer, at: place)
                case .effect(let name, let group, let work): try await pause(effects: name, at: work, in: group)
                }
                try await onLoop { $0.executionFile?.forgetCrashedHandler() }
                return
            } catch {
                if !isLogged, !Task.isCancelled {
                    logger.warning(
                        "a handler has crashed the last process of this node, and cannot be paused yet",
                        metadata: ["handler": "\(call.name)", "error": "\(error)"])
                }
                isLogged = true
                try? await Task.sleep(for: backoff.nextPause())
            }
        }
    }

    private func pause(consumer: String, at place: EventPlace) async throws {
        guard let (kind, event) = try await consumers().pause(consumer, afterCrashAt: place) else { return }
        logger.error(
            "a consumer's handler has crashed the last process of this node, so the consumer is paused",
            metadata: [
                "consumer": "\(consumer)", "entity": "\(event.entity)", "revision": "\(place.revision)",
                "position": "\(place.position(in: kind))", "advice": "\(ProblemType.consumerFailing.advice)",
            ])
        await auditPause(of: "consumer \(consumer)")
    }

    private func pause(effects handler: String, at number: UInt64, in group: GroupID) async throws {
        let kinds = try await clusterMap().kinds.filter { $0.firstGroup.rawValue <= group.rawValue }
        guard let kind = kinds.max(by: { $0.firstGroup.rawValue < $1.firstGroup.rawValue }) else { return }
        let shard = ShardID(kind: kind.name, number: Int(group.rawValue - kind.firstGroup.rawValue))
        let open = try await questions(about: kind.name).work(.outbox) {
            $0.number == number && $0.isEffect(of: handler)
        }
        guard let effect = open.first(where: { $0.shard == shard })?.work else { return }
        _ = try await change(.pauseEffects(handler: handler))
        let advice =
            "Deploy a repaired handler, or run `holdfast outbox drop \(shard)-\(number)`. Then run `holdfast effects "
            + "resume \(handler)`"
        logger.error(
            "an effect's handler has crashed the last process of this node, so the handler is paused",
            metadata: ["effect": "\(handler)", "entity": "\(kind.name)/\(effect.entity)", "advice": "\(advice)"])
        await auditPause(of: handler)
    }

    private func auditPause(of subject: String) async {
        let act = OperatorAct(source: "a crash of node \(id)", action: "pause", subject: subject)
        try? await record(act, timeout: .seconds(10))
    }
}

extension HandlerCall {
    fileprivate var name: String {
        switch self {
        case .change(let name, _), .effect(let name, _, _): name
        }
    }
}
