// Sends one HTTP request and receives its response, with `fetch` or with `node:http`.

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
interface _NodeAgent {
  freeSockets: Record<string, Array<{ destroy(): void }>>;
}
interface _NodeResponse {
  statusCode: number;
  headers: Record<string, string | undefined>;
  setEncoding(encoding: string): void;
  on(event: string, listener: (chunk: string) => void): void;
  iterator(): { next(): Promise<{ done?: boolean; value?: Uint8Array }> };
}
interface _NodeRequest {
  socket: { connecting: boolean } | null;
  on(event: "error", listener: (cause: unknown) => void): void;
  on(event: "response", listener: (response: _NodeResponse) => void): void;
  end(body: string | undefined): void;
  destroy(): void;
}
type _NodeHTTP = Record<"Agent", new (options: object) => _NodeAgent> & { request(options: object): _NodeRequest };
interface _NodeDNS {
  lookup(host: string, options: object, done: (error: unknown, found?: Array<{ address: string }>) => void): void;
}

/** Unlike an import, this does not trouble a bundler for browsers. Node.js has it since 20.16. */
function builtInModule(name: string): unknown {
  return (globalThis as { process?: { getBuiltinModule?(name: string): unknown } }).process?.getBuiltinModule?.(name);
}

/** The connections of `node:http` to one node. Idle ones do not keep the process alive. */
export class _Connections {
  // It leads to the requests' headers, so a logger must not see it.
  readonly #agent: _NodeAgent;
  readonly #http: _NodeHTTP;
  private readonly host: string;
  private readonly hostname: string;
  private readonly port: string;
  private readonly prefix: string;

  private constructor(url: URL, http: _NodeHTTP) {
    this.#http = http;
    // The queue limits their number.
    this.#agent = new http.Agent({ keepAlive: true, timeout: idleMilliseconds, maxFreeSockets: Infinity });
    this.host = url.host;
    this.hostname = url.hostname.replace(/^\[|\]$/g, "");
    this.port = url.port;
    this.prefix = url.pathname.replace(/\/+$/, "");
  }

  /** Returns undefined in a runtime without `node:http`. */
  static to(url: URL): _Connections | undefined {
    const http = builtInModule(url.protocol === "https:" ? "node:https" : "node:http") as _NodeHTTP | undefined;
    return http && new _Connections(url, http);
  }

  /** With an `address`, the name stays that of the request and of the certificate. Throws for an invalid request. */
  exchange(outgoing: _Outgoing, address: string | undefined): _Exchange {
    const request = this.#http.request({
      agent: this.#agent,
      host: address ?? this.hostname,
      port: this.port,
      method: outgoing.method,
      path: this.prefix + outgoing.path,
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
        response.setEncoding("utf8");
        response.on("data", (chunk) => {
          received.text += chunk;
        });
        response.on("end", () => resolve(received));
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
    for (const socket of Object.values(this.#agent.freeSockets).flat()) socket.destroy();
  }
}
