import HoldfastPrimitives
import NIOCore
import NIOEmbedded
import TestSupport
import Testing

@testable import HoldfastTransport

/// A connection's handler on a channel without a socket, with a clock that the test controls.
@Suite(.queued) final class ConnectionTests {
    private var attached: [(channel: EmbeddedChannel, owner: Owner)] = []

    // A channel is freed only after it is closed.
    deinit {
        for (channel, owner) in attached {
            owner.onFrame = nil
            _ = try? channel.finish(acceptAlreadyClosed: true)
        }
    }

    @Test("A hello that comes byte by byte is welcomed, and the frames behind it are delivered")
    func acceptsByteByByte() throws {
        let (channel, owner, _) = try accepted()
        let hello = HandshakeMessage.hello(Hello(role: .client, identity: .client()))
        var input = stream([hello.encoded(), [1, 2], [3]])
        while let byte = input.readSlice(length: 1) { try channel.writeInbound(byte) }
        #expect(owner.events == ["admit client", "accepted client", "frame [1, 2]", "frame [3]"])
        #expect(
            try sent(channel) == [
                .welcome(Welcome(version: WireVersion.supported.upperBound, identity: owner.identity))
            ])
    }

    @Test("A handshake that is not done in time ends the connection; one that is done does not")
    func handshakeTimeout() throws {
        let (slow, slowOwner, _) = try accepted()
        var start = stream([HandshakeMessage.hello(Hello(role: .client, identity: .client())).encoded()])
        try slow.writeInbound(slice(&start, 20))
        slow.embeddedEventLoop.advanceTime(by: .milliseconds(4_999))
        #expect(slow.isActive)
        slow.embeddedEventLoop.advanceTime(by: .milliseconds(1))
        #expect(!slow.isActive)
        #expect(slowOwner.events == ["closed timed-out"])

        let (quick, quickOwner, _) = try open()
        quick.embeddedEventLoop.advanceTime(by: .hours(1))
        #expect(quick.isActive)
        #expect(quickOwner.events == ["admit client", "accepted client"])
    }

    @Test("A refused hello gets the rejection, and the connection ends")
    func refuses() throws {
        let (channel, owner, _) = try accepted()
        owner.admission = .reject(Rejection(.notMember, "unknown"))
        try channel.writeInbound(
            stream([HandshakeMessage.hello(Hello(role: .client, identity: .client())).encoded(), [1]]))
        #expect(try sent(channel) == [.rejection(Rejection(.notMember, "unknown"))])
        #expect(owner.events == ["admit client", "closed rejected"])
        #expect(!channel.isActive)
    }

    @Test(
        "Bytes that are not a frame end the connection, and nothing after them is delivered",
        arguments: [
            [UInt8](repeating: 0, count: 64), [UInt8](repeating: 0xFF, count: 64), Array("GET / HTTP/1.1\r\n\r\n".utf8),
            [3, 0, 0, 0, 1, 2, 3, 4, 1, 1, 1],
        ])
    func garbage(bytes: [UInt8]) throws {
        let (strange, stranger, _) = try accepted()
        try strange.writeInbound(ByteBuffer(bytes: bytes))
        #expect(!strange.isActive)
        #expect(stranger.events == ["closed protocol-violation"])

        let (channel, owner, _) = try open()
        owner.events = []
        var input = stream([[1]])
        input.writeBytes(bytes)
        input.writeImmutableBuffer(stream([[2]]))
        try channel.writeInbound(input)
        #expect(!channel.isActive)
        #expect(owner.events == ["frame [1]", "closed protocol-violation"])
    }

    @Test("A handshake has room for what later versions append, but may not be larger than its limit")
    func handshakeLimit() throws {
        let hello = HandshakeMessage.hello(Hello(role: .client, identity: .client())).encoded()
        for (size, events) in [(4_096, ["admit client", "accepted client"]), (4_097, ["closed protocol-violation"])] {
            let (channel, owner, _) = try accepted()
            try channel.writeInbound(stream([hello + [UInt8](repeating: 0, count: size - hello.count)]))
            #expect(owner.events == events)
        }
    }

    @Test("Frames queued in one turn leave in one write, and none before the flush")
    func oneWrite() throws {
        let (channel, _, connection) = try open()
        _ = try channel.readOutbound(as: ByteBuffer.self)
        for byte in 0..<10 { #expect(connection.send([UInt8(byte)])) }
        #expect(try channel.readOutbound(as: ByteBuffer.self) == nil)
        connection.flush()
        #expect(try channel.readOutbound(as: ByteBuffer.self) == stream((0..<10).map { [UInt8($0)] }))
        #expect(try channel.readOutbound(as: ByteBuffer.self) == nil)
        #expect(connection.send([7]))
        connection.flush()
        #expect(try channel.readOutbound(as: ByteBuffer.self) == stream([[7]]))
    }

    @Test("While the other side is slow frames wait here, up to the bound; then its sender may continue")
    func slowReader() throws {
        let (channel, owner, connection) = try open(queueBytesMax: 1_000)
        _ = try channel.readOutbound(as: ByteBuffer.self)
        owner.events = []
        channel.isWritable = false
        let frame = [UInt8](repeating: 1, count: 492)
        #expect(connection.send(frame) && connection.send(frame))
        #expect(!connection.send([1]))
        connection.flush()
        #expect(connection.bytesWaiting == 1_000)
        #expect(try channel.readOutbound(as: ByteBuffer.self) == nil)
        #expect(owner.events == [])

        channel.isWritable = true
        channel.pipeline.fireChannelWritabilityChanged()
        #expect(connection.bytesWaiting == 0)
        #expect(try channel.readOutbound(as: ByteBuffer.self) == stream([frame, frame]))
        #expect(owner.events == ["drained"])
        #expect(connection.send([1]))
    }

    @Test("A peer that does not read its answers is not read from until they are sent")
    func readPause() throws {
        let (channel, _, connection) = try open()
        connection.readPauseBytes = 100
        channel.isWritable = false
        #expect(connection.send([UInt8](repeating: 1, count: 200)))
        connection.flush()
        #expect(!connection.isReading)
        channel.isWritable = true
        channel.pipeline.fireChannelWritabilityChanged()
        #expect(connection.isReading)
    }

    @Test("Reading goes on only when no reason to pause is left")
    func twoPauses() throws {
        let (_, _, connection) = try open()
        connection.pauseReading(for: .queue)
        connection.pauseReading(for: .owner)
        connection.resumeReading(for: .queue)
        #expect(!connection.isReading)
        connection.resumeReading(for: .owner)
        #expect(connection.isReading)
        connection.resumeReading(for: .owner)
        #expect(connection.isReading)
    }

    @Test("A frame that stays incomplete between two sweeps ends the connection")
    func stuckFrame() throws {
        let (channel, owner, connection) = try open()
        owner.events = []
        let limit = Span.seconds(30)
        connection.sweep(limit)
        connection.sweep(limit)
        #expect(channel.isActive)

        // Between two frames at one check, and within other frames at the next two: the connection makes progress.
        var input = stream([[1, 2, 3], [4, 5, 6]])
        try channel.writeInbound(slice(&input, 9))
        connection.sweep(limit)
        try channel.writeInbound(slice(&input, 9))
        connection.sweep(limit)
        #expect(channel.isActive)

        try channel.writeInbound(slice(&input, 2))
        connection.sweep(limit)
        #expect(!channel.isActive)
        #expect(owner.events == ["frame [1, 2, 3]", "closed timed-out"])
    }

    @Test("An incomplete frame does not time out while reading is paused")
    func pausedFrame() throws {
        let (channel, _, connection) = try open()
        var input = stream([[1, 2, 3]])
        try channel.writeInbound(slice(&input, 9))
        connection.sweep(.seconds(30))
        connection.pauseReading(for: .owner)
        for _ in 0..<5 { connection.sweep(.seconds(30)) }
        connection.resumeReading(for: .owner)
        connection.sweep(.seconds(30))
        #expect(channel.isActive)
        connection.sweep(.seconds(30))
        #expect(!channel.isActive)
    }

    @Test("A dialer greets first and reports the welcome")
    func dials() throws {
        let owner = Owner()
        let hello = Hello(role: .client, identity: .client())
        let (channel, connection) = try attach(.dialing(hello), owner, 1 << 20)
        #expect(try sent(channel) == [.hello(hello)])
        #expect(!connection.send([1]))
        try channel.writeInbound(
            stream([HandshakeMessage.welcome(Welcome(version: 9, identity: owner.identity)).encoded(), [5]]))
        #expect(owner.events == ["opened", "frame [5]"])
        #expect(connection.send([1]))
    }

    @Test("An owner that closes everything in the middle of a read receives no more of it")
    func closedInside() throws {
        let (channel, owner, connection) = try open()
        owner.events = []
        owner.onFrame = { connection.close() }
        try channel.writeInbound(stream([[1], [2]]))
        #expect(owner.events == ["frame [1]", "closed closed"])
        #expect(!connection.send([1]))
    }

    // MARK: - Set-up

    private func accepted(queueBytesMax: Int = 1 << 20) throws -> (EmbeddedChannel, Owner, Connection) {
        let owner = Owner()
        let (channel, connection) = try attach(.accepting(), owner, queueBytesMax)
        return (channel, owner, connection)
    }

    private func open(queueBytesMax: Int = 1 << 20) throws -> (EmbeddedChannel, Owner, Connection) {
        let (channel, owner, connection) = try accepted(queueBytesMax: queueBytesMax)
        try channel.writeInbound(stream([HandshakeMessage.hello(Hello(role: .client, identity: .client())).encoded()]))
        return (channel, owner, connection)
    }

    private func attach(
        _ machine: ConnectionMachine, _ owner: Owner, _ queueBytesMax: Int
    ) throws -> (EmbeddedChannel, Connection) {
        let connection = Connection(
            id: ConnectionID(rawValue: 1), machine: machine, queueBytesMax: queueBytesMax, owner: owner,
            handshakeTimeout: .seconds(5), counters: Counters())
        let channel = EmbeddedChannel(handler: connection)
        attached.append((channel, owner))
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 7_400)).wait()
        return (channel, connection)
    }

    private func sent(_ channel: EmbeddedChannel) throws -> [HandshakeMessage] {
        var messages: [HandshakeMessage] = []
        var decoder = FrameDecoder(limit: Frame.handshakeBytesMax)
        while var buffer = try channel.readOutbound(as: ByteBuffer.self) {
            messages += try drain(&decoder, &buffer).map { try HandshakeMessage($0) }
        }
        return messages
    }
}

/// Takes the next `count` bytes of `buffer`.
private func slice(_ buffer: inout ByteBuffer, _ count: Int) -> ByteBuffer {
    buffer.readSlice(length: count) ?? ByteBuffer()
}

/// Records a connection's calls.
private final class Owner: ConnectionOwner {
    var events: [String] = []
    var admission = Admission.welcome
    var onFrame: (() -> Void)?

    let identity = HandshakeMessageTests.identity

    func admit(_ hello: Hello, on connection: Connection) -> Admission {
        events.append("admit \(hello.role)")
        return admission
    }
    func accepted(_ hello: Hello, on connection: Connection) { events.append("accepted \(hello.role)") }
    func opened(_ connection: Connection, _ welcome: Welcome) { events.append("opened") }
    func received(_ frame: [UInt8], on connection: Connection) {
        events.append("frame \(frame)")
        onFrame?()
    }
    func readCompleted(on connection: Connection) {}
    func drained(_ connection: Connection) { events.append("drained") }
    func closed(_ connection: Connection, _ error: TransportError) { events.append("closed \(error.code)") }
}
