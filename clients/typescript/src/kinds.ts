// The calls for all entities of a kind.

import { checkOptions, checkSurplus, requireText, search, within, withoutIndex } from "./arguments.js";
import type { Cluster } from "./entities.js";
import { feedEvents, followFeed } from "./feeds.js";
import { type _Filters, _filters } from "./filters.js";
import { encodedParams } from "./json.js";
import type { _AggregateOptions, _CallOptions, _ListOptions, FeedOptions } from "./options.js";
import type { Aggregated, Listed } from "./results.js";

/** All entities of a kind. Call it with an id to get one of them. */
export interface Kind<Item, State, Event> {
  (id: string): Item;
  /**
   * Lists the entities with events, or `limit` of them. `where` is a condition on id, tag, revision and the state,
   * and `params` has the values of its parameters: `{ where: "balance < :limit", params: { limit: 10 } }`
   */
  entities(options?: _ListOptions): AsyncIterableIterator<Listed<State>>;
  /** As `entities`, with a value in place of each state: members, as "title,free", or an expression. */
  select<Result = unknown>(value: string, options?: _ListOptions): AsyncIterableIterator<Listed<Result>>;
  /**
   * Counts the entities with events. `sum`, `min`, `max` and `groupBy` each name a member of the state, or are an
   * expression.
   */
  aggregate(options?: _AggregateOptions): Promise<Aggregated>;
  /** The stored events up to now, after a position or from the oldest one on. */
  events(options?: FeedOptions): AsyncIterableIterator<Event>;
  /**
   * The stored events and then new ones as they happen, without end. Reconnects if necessary. `after: "now"` skips
   * the existing events.
   */
  follow(options?: FeedOptions): AsyncIterableIterator<Event>;
}

interface _Page<State> {
  entities: Array<Listed<State>>;
  next: string | null;
}

export function kindOf<Item, State, Event>(
  cluster: Cluster,
  name: string,
  entity: new (cluster: Cluster, kind: string, id: string) => Item,
): Kind<Item, State, Event> {
  const caller = cluster._caller;
  // A list or an aggregate may have to visit every entity.
  function scan<Result>(path: string, member: string, { signal }: _CallOptions) {
    return caller.perform<Result>({ method: "GET", path, member, signal, answerMilliseconds: Infinity });
  }
  const filters = (options: _Filters) =>
    Object.fromEntries(_filters.map((name) => [name, filter(name, options[name])]));

  function filter(name: string, value: string | false | undefined): string | undefined {
    // False comes from `isWanted && "…"`.
    if (value === undefined || value === null || value === false) return undefined;
    requireText(name, value);
    return value;
  }

  async function* select<Result>(
    value: string | undefined,
    options: _ListOptions = {},
    ...surplus: []
  ): AsyncIterableIterator<Listed<Result>> {
    checkSurplus(surplus);
    checkOptions(options, [..._filters, "params", "orderBy", "limit", "signal"]);
    if (options.orderBy && options.limit === undefined) throw new RangeError("orderBy needs a limit, of at most 1,024");
    let left = within("limit", options.limit ?? Infinity, 0, Infinity);
    for (let after: string | undefined; left > 0; ) {
      const choices = {
        ...filters(options),
        params: encodedParams(options.params),
        select: value,
        "order-by": options.orderBy,
        limit: options.orderBy ? left : Math.min(left, 1_024),
        after,
      };
      const page: _Page<Result> = await scan(`/v1/entities/${name}${search(choices)}`, "entities", options);
      yield* page.entities;
      if (page.next === null) return;
      after = page.next;
      left -= page.entities.length;
    }
  }

  async function aggregate(options: _AggregateOptions = {}, ...surplus: []): Promise<Aggregated> {
    checkSurplus(surplus);
    checkOptions(options, [..._filters, "params", "sum", "min", "max", "groupBy", "signal"]);
    const choices = {
      ...filters(options),
      params: encodedParams(options.params),
      sum: options.sum,
      min: options.min,
      max: options.max,
      "group-by": options.groupBy ?? undefined,
    };
    return scan<Aggregated>(`/v1/aggregates/${name}${search(choices)}`, "count", options);
  }

  function item(id: string, ...surplus: []): Item {
    checkSurplus(withoutIndex(surplus));
    return new entity(cluster, name, id);
  }

  return Object.assign(item, {
    entities: (options?: _ListOptions, ...surplus: []) => select<State>(undefined, options, ...surplus),
    select,
    aggregate,
    events: (options: FeedOptions = {}, ...surplus: []) => feedEvents<Event>(caller, name, options, surplus),
    follow: (options: FeedOptions = {}, ...surplus: []) => followFeed<Event>(caller, name, options, surplus),
  });
}
