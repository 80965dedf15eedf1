// Sends one HTTP request and receives its response, with `node:http` or with `fetch`.

import { now } from "./timing.js";

// A node closes a connection that is idle for 120 seconds; a firewall may forget it sooner, and tell nobody.
const idleMilliseconds = 30_000;

export interface _Outgoing {
  method: string;
  path: string;
  body: string | undefined;
  headers: Record<string, string>;
  /** Whether it asks for an event stream. */
  wantsStream: boolean;
}

export interface _Incoming {
  status: number;
  /** Takes the name in lower case. */
  header(name: string): string | null | undefined;
  text: string;
  /** For an event stream that is still open: returns its next bytes. */
  read?: () => Promise<{ done?: boolean; value?: Uint8Array }>;
}

export interface _Exchange {
  /** If it fails, the error's `cause` says why, in the terms of Node.js. */
  incoming: Promise<_Incoming>;
  abort(): void;
  /** Called after a failure. Throws if the request itself is invalid. */
  validate?(): void;
  /** Whether it was aborted before it had a connection. */
  isUnsent?: boolean;
}

function isEventStream(outgoing: _Outgoing, { status, header }: _Incoming): boolean {
  return outgoing.wantsStream && status === 200 && (header("content-type") ?? "").startsWith("text/event-stream");
}

export function exchangeWithFetch(url: string, outgoing: _Outgoing): _Exchange {
  const { method, body, headers } = outgoing;
  // Some frameworks replace `fetch` by one that caches.
  const options = { method, body, headers, redirect: "manual", cache: "no-store" } as const;
  const controller = new AbortController();
  const receive = async () => {
    const response = await fetch(url + outgoing.path, { ...options, signal: controller.signal });
    const incoming: _Incoming = { status: response.status, header: (name) => response.headers.get(name), text: "" };
    if (!isEventStream(outgoing, incoming)) return { ...incoming, text: await response.text() };
    const reader = response.body?.getReader();
    return { ...incoming, read: async () => reader?.read() ?? { done: true } };
  };
  return { incoming: receive(), abort: () => controller.abort(), validate: () => void new Request(url, options) };
}

// What is used of Node.js. The client must compile without its type declarations.
interface _NodeSocket {
  readyState: string;
  connecting: boolean;
  on(event: string, listener: () => void): void;
  ref(): void;
  unref(): void;
  destroy(): void;
}
interface _NodeAgent {
  createConnection(options: object): _NodeSocket;
  addRequest(request: _NodeRequest, options: { host: string }): void;
}
interface _NodeResponse {
  statusCode: number;
  headers: Record<string, string | undefined>;
  on(event: string, listener: (chunk: Uint8Array) => void): void;
  iterator(): { next(): Promise<{ done?: boolean; value?: Uint8Array }> };
}
interface _NodeRequest {
  socket: _NodeSocket | null;
  onSocket(socket: _NodeSocket): void;
  on(event: "error", listener: (cause: unknown) => void): void;
  on(event: "response", listener: (response: _NodeResponse) => void): void;
  end(body: string | undefined): void;
  destroy(): void;
}
type _NodeHTTP = Record<"Agent", new (options: object) => _NodeAgent> & { request(options: object): _NodeRequest };
interface _NodeDNS {
  lookup(host: string, options: object, done: (error: unknown, found?: Array<{ address: string }>) => void): void;
}

const runtime = globalThis as unknown as {
  process?: { release?: { name?: string }; getBuiltinModule?(name: string): unknown };
  navigator?: { userAgent?: string };
} & Record<"Buffer", { concat(chunks: Uint8Array[]): Uint8Array }>;

/** Other runtimes imitate Node.js, but have their own user agent, and `fetch` is their native transport. */
export function defaultTransport(): "node:http" | "fetch" {
  const isNode = runtime.process?.release?.name === "node" && /^Node/.test(runtime.navigator?.userAgent ?? "Node");
  return isNode ? "node:http" : "fetch";
}

/** Unlike an import, this does not trouble a bundler for browsers. Node.js has it since 20.16. */
const builtInModule = (name: string) => runtime.process?.getBuiltinModule?.(name);

interface _Connection {
  socket: _NodeSocket;
  host: string;
  /** Undefined while a request uses it. */
  idleSince: number | undefined;
}

/** The connections of `node:http` to one node. Idle ones do not keep the process alive. */
export class _Connections {
  // All clients share them, as with `fetch`, so that a program that drops its clients does not run out of files.
  private static readonly byURL = new globalThis.Map<string, _Connections>();
  // They lead to the requests' headers, so a logger must not see them.
  readonly #idle: _Connection[] = [];
  readonly #agent: _NodeAgent;
  readonly #http: _NodeHTTP;
  private readonly host: string;
  private readonly hostname: string;
  private readonly port: number;
  private readonly prefix: string;

  private constructor(url: URL, http: _NodeHTTP) {
    this.#http = http;
    this.#agent = new http.Agent({ keepAlive: true });
    // The agent's own pool takes much CPU time. So it is replaced, through the same method and event as in the agents
    // for proxies: a request takes a socket with `onSocket`, and returns it with `free`.
    this.#agent.addRequest = (request, { host }) => request.onSocket(this.take(host));
    this.host = url.host;
    this.hostname = url.hostname.replace(/^\[|\]$/g, "");
    this.port = Number(url.port || (url.protocol === "https:" ? 443 : 80));
    this.prefix = url.pathname.replace(/\/+$/, "");
  }

  /** Returns undefined in a runtime without `node:http`. */
  static to(url: URL): _Connections | undefined {
    const http = builtInModule(url.protocol === "https:" ? "node:https" : "node:http") as _NodeHTTP | undefined;
    if (http && !_Connections.byURL.has(url.href)) _Connections.byURL.set(url.href, new _Connections(url, http));
    return http && _Connections.byURL.get(url.href);
  }

  private take(host: string): _NodeSocket {
    for (let idle = this.#idle.pop(); idle; idle = this.#idle.pop()) {
      const isFresh = now() < (idle.idleSince ?? 0) + idleMilliseconds;
      if (isFresh && idle.host === host && idle.socket.readyState === "open") {
        idle.idleSince = undefined;
        idle.socket.ref();
        return idle.socket;
      }
      idle.socket.destroy();
    }
    return this.connect(host);
  }

  private connect(host: string): _NodeSocket {
    // TLS does not allow an IP address as the server's name.
    const servername = /^[\d.]+$|:/.test(this.hostname) ? "" : this.hostname;
    const socket = this.#agent.createConnection({ host, port: this.port, servername, noDelay: true });
    const connection: _Connection = { socket, host, idleSince: undefined };
    socket.on("free", () => {
      if (socket.readyState !== "open") return socket.destroy();
      socket.unref();
      connection.idleSince = now();
      this.#idle.push(connection);
    });
    // Bytes that no request has asked for must not become the response to the next one.
    socket.on("data", () => connection.idleSince === undefined || socket.destroy());
    // A request gets the errors of its connection, and those of an idle one only close it.
    socket.on("error", () => {});
    return socket;
  }

  /** With an `address`, the name stays that of the request and of the certificate. Throws for an invalid request. */
  exchange(outgoing: _Outgoing, address: string | undefined): _Exchange {
    const request = this.#http.request({
      agent: this.#agent,
      host: address ?? this.hostname,
      port: this.port,
      method: outgoing.method,
      path: this.prefix + outgoing.path,
      // A list would be cheaper, but tracing tools take it for an object, and would lose the key.
      headers: { host: this.host, "user-agent": "holdfast-node", ...outgoing.headers },
    });
    let fail = (_cause: unknown) => {};
    const incoming = new Promise<_Incoming>((resolve, reject) => {
      fail = (cause) => reject(new Error("the request failed", { cause }));
      request.on("error", fail);
      request.on("response", (response) => {
        const received: _Incoming = { status: response.statusCode, header: (name) => response.headers[name], text: "" };
        response.on("error", fail);
        if (isEventStream(outgoing, received)) {
          const chunks = response.iterator();
          return resolve({ ...received, read: () => chunks.next() });
        }
        const chunks: Uint8Array[] = [];
        response.on("data", (chunk) => chunks.push(chunk));
        response.on("end", () => {
          received.text = `${chunks.length === 1 ? chunks[0] : runtime.Buffer.concat(chunks)}`;
          resolve(received);
        });
      });
    });
    request.end(outgoing.body);
    const exchange: _Exchange = {
      incoming,
      abort() {
        exchange.isUnsent ??= request.socket?.connecting ?? true;
        fail({ message: "the request was aborted" });
        request.destroy();
      },
    };
    return exchange;
  }

  /** Those of the node's name; none if it cannot be resolved. */
  addresses(): Promise<string[]> {
    return new Promise((resolve) => {
      (builtInModule("node:dns") as _NodeDNS).lookup(this.hostname, { all: true }, (_error, found) =>
        resolve([...new globalThis.Set(found?.map((each) => each.address))]),
      );
    });
  }

  closeIdle(): void {
    for (const { socket } of this.#idle.splice(0)) socket.destroy();
  }
}
