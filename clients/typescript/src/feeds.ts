// Reads a kind's events, in pages or as a stream.

import { checkOptions, checkSurplus } from "./arguments.js";
import { NotCommitted } from "./errors.js";
import { decoded, encoded, inexactError } from "./json.js";
import type { FeedOptions } from "./options.js";
import type { _Caller } from "./retries.js";
import { pause } from "./timing.js";
import type { _Request } from "./transport.js";

interface _FeedPage<Event> {
  events: Event[];
  position: string;
  more: boolean;
}

function feedRequest(name: string, after: string | undefined, options: FeedOptions): _Request {
  checkOptions(options, ["after", "types", "signal"]);
  const type = [options.types ?? []].flat();
  return {
    method: "POST",
    path: `/v1/events/${name}`,
    body: encoded({ after: after ?? null, type, limit: 1_024 }),
    signal: options.signal,
  };
}

export async function* feedEvents<Event>(
  caller: _Caller,
  name: string,
  options: FeedOptions,
  surplus: unknown[],
): AsyncIterableIterator<Event> {
  checkSurplus(surplus);
  for (let after = options.after; ; ) {
    const page: _FeedPage<Event> = await caller.perform({ ...feedRequest(name, after, options), member: "position" });
    after = page.position;
    yield* withPosition(page.events, page.position);
    if (!page.more) return;
  }
}

export async function* followFeed<Event>(
  caller: _Caller,
  name: string,
  options: FeedOptions,
  surplus: unknown[],
): AsyncIterableIterator<Event> {
  checkSurplus(surplus);
  let after = options.after;
  for (let hasBegun = false; ; await pause(1_000, options.signal)) {
    let lines: AsyncIterableIterator<string>;
    try {
      const fields = { Accept: "text/event-stream; failover=true" };
      lines = await caller.perform({ ...feedRequest(name, after, options), fields });
    } catch (error) {
      if (hasBegun && error instanceof NotCommitted) continue;
      throw error;
    }
    hasBegun = true;
    let arrived: Event[] = [];
    let position = "";
    for await (const line of lines) {
      if (line.startsWith("data: ")) {
        const event = decoded<Event & object>(line.slice(6));
        const error = !caller.isExact && inexactError(event, event, false);
        if (error) throw error;
        arrived.push(event);
      } else if (line.startsWith("id: ")) position = line.slice(4);
      else if (line === "" && position) {
        // A batch is complete when its position has arrived. An incomplete one is sent again.
        after = position;
        yield* withPosition(arrived, position);
        arrived = [];
        position = "";
      }
    }
  }
}

function withPosition<Event>(events: Event[], position: string): Event[] {
  return events.map((event, place) => (place === events.length - 1 ? { ...event, position } : event));
}
