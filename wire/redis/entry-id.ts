/**
 * The id of a stream entry, as Redis has it: two unsigned 64-bit numbers, which are usually a time in milliseconds and
 * a sequence number. Here an id is one 128-bit number. Ids rise with the offsets of their entries.
 */

export const ID_PART_MAX = 2n ** 64n - 1n
export const ID_MAX = 2n ** 128n - 1n
/**
 * Messages of other protocols also need Redis entry ids. Up to this id, enough higher ids remain for all future
 * messages of a stream. Beyond it, the stream refuses the messages of other protocols. Only XADD with an explicit id
 * can get that far.
 */
export const SHARED_ID_MAX = ID_MAX - BigInt(Number.MAX_SAFE_INTEGER)

const ID_TEXT = /^\d{1,20}-\d{1,20}$/

/** The lowest Redis entry id whose time part is this millisecond. */
export function idAtTime(wallMs: number): bigint {
  return BigInt(Math.max(0, Math.floor(wallMs))) << 64n
}

export function idText(id: bigint): string {
  return `${id >> 64n}-${id & ID_PART_MAX}`
}

export function isIdText(text: unknown): text is string {
  return typeof text === 'string' && ID_TEXT.test(text)
}

/** Parses an entry id such as `5-0`. The string must have passed `isIdText`. */
export function readId(text: string): bigint {
  const dash = text.indexOf('-')
  return ((BigInt(text.slice(0, dash)) & ID_PART_MAX) << 64n) | (BigInt(text.slice(dash + 1)) & ID_PART_MAX)
}
