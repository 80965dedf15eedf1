internal import NIOCore

/// Ends a connection after its first request. While file descriptors are short, new clients take turns with the last
/// few, so that probes still get an answer.
final class SingleRequest: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    /// How long a client may hold a descriptor without sending anything.
    private static let silenceMax = TimeAmount.seconds(2)
    /// Nil once bytes have arrived.
    private var closing: Scheduled<Void>?

    func handlerAdded(context: ChannelHandlerContext) {
        closing = context.eventLoop.scheduleTask(in: Self.silenceMax) { [channel = context.channel] in
            channel.close(promise: nil)
        }
    }

    func handlerRemoved(context: ChannelHandlerContext) { closing.take()?.cancel() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        context.fireChannelRead(data)
        guard let closing = closing.take() else { return }
        closing.cancel()
        context.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
    }
}
