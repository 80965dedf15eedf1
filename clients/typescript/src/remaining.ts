// Computes what a limit still allows.

/**
 * Undefined unless the command has a limit that its amount moves towards. Holds that move towards it count too.
 *
 * `figures` is a counter's balance, or a ledger's reply or refusal.
 */
export function remainingOf(command: unknown, figures: unknown): number | undefined {
  type _Whole = number | bigint;
  const { by = 0, min, max } = Object(command) as Record<string, _Whole | undefined>;
  const named = (typeof figures === "object" ? Object(figures) : { balance: figures }) as Record<string, _Whole>;
  const { balance, held = 0, available = balance } = named;
  const values = [by < 0 ? min : max, balance, held, available];
  if (!values.every((each) => typeof each === "bigint" || Number.isSafeInteger(each))) return undefined;
  const big = globalThis.BigInt;
  const [limit, now, all, net] = values.map((each) => big(each as _Whole)) as [bigint, bigint, bigint, bigint];
  const room = by < 0 ? now + (net - now - all) / big(2) - limit : limit - now - (net - now + all) / big(2);
  // As with `exactIntegers`, it is a bigint if a number would be rounded.
  return room < 0 ? 0 : Number.isSafeInteger(Number(room)) ? Number(room) : (room as unknown as number);
}
