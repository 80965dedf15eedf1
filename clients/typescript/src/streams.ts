// Recognizes work that has only created a generator or a stream, so that its real cost is not known yet.

export function isGenerator(value: unknown): boolean {
  return Object.prototype.toString.call(value).endsWith("Generator]");
}

/** A web stream, or a readable stream of Node.js. */
export function isStream(value: unknown): boolean {
  if (globalThis.ReadableStream && value instanceof globalThis.ReadableStream) return true;
  return typeof value === "object" && value !== null && "readableDidRead" in value;
}

/** Runs the work, and says whether it has waited for anything. */
export async function observeWork<Result>(
  work: () => Result | Promise<Result>,
): Promise<{ result: Result; hasWaited: boolean }> {
  const running = Promise.resolve(work());
  const pending = {};
  // The first entry wins only if it has already finished.
  const hasWaited = (await Promise.race([running, pending])) === pending;
  return { result: await running, hasWaited };
}

/** A generator does not say whether it has started. In doubt this is false, as finished work must be paid. */
export function isUnstartedGenerator(work: unknown, result: unknown, hasWaited: boolean): boolean {
  if (Object.prototype.toString.call(work).endsWith("GeneratorFunction]")) return true;
  return !hasWaited && Object.prototype.toString.call(result) === "[object AsyncGenerator]";
}
