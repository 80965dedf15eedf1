// Makes a reservation's note acceptable to a ledger, because a rejected note would leave the work uncharged.

const noteBytesMax = 256;

export function storableNote(note: unknown): string | undefined {
  const value = (note as { toJSON?: () => unknown } | undefined)?.toJSON?.() ?? note;
  if (value === undefined || value === null) return undefined;
  // An object without a prototype cannot be converted.
  const string = Object.getPrototypeOf(value) ? globalThis.String(value) : "[object Object]";
  // The encoder replaces unpaired surrogates, which `slice` can leave.
  const bytes = new TextEncoder().encode(string);
  if (bytes.length > noteBytesMax) {
    console.warn(`holdfast: a note of ${bytes.length} bytes was shortened to the limit of ${noteBytesMax} bytes`);
  }
  // With `stream`, the decoder omits an incomplete last character.
  return new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes.subarray(0, noteBytesMax), { stream: true });
}
