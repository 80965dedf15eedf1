// Recognizes work that has only created a stream, and must therefore not be charged yet.

export function isGenerator(value: unknown): boolean {
  return Object.prototype.toString.call(value).endsWith("Generator]");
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

/** Whether nothing can have been read from the work's result. In doubt it is false, as finished work must be paid. */
export function isUnreadStream(work: unknown, result: unknown, hasWaited: boolean): boolean {
  // A generator does not say whether it has started, so that must follow from how the work has run.
  if (Object.prototype.toString.call(work).endsWith("GeneratorFunction]")) return true;
  if (!hasWaited && Object.prototype.toString.call(result) === "[object AsyncGenerator]") return true;
  if (globalThis.ReadableStream && result instanceof globalThis.ReadableStream) {
    try {
      // This is the only standard test: a response rejects a stream that is locked, or was read or cancelled.
      return !new globalThis.Response(result).bodyUsed;
    } catch {
      return false;
    }
  }
  // If a stream of Node.js is also writable, writing to it may have been the work.
  if (typeof result !== "object" || result === null || !("readableDidRead" in result) || "write" in result) {
    return false;
  }
  const stream = result as { readable?: boolean; readableDidRead?: boolean; readableFlowing?: boolean | null };
  return stream.readable === true && !stream.readableDidRead && stream.readableFlowing === null;
}
