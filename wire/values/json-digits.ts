/** Keeps the digits of JSON numbers that `JSON.parse` would round, such as 64-bit ids. */

/** Matches every number with more than 15 digits or a huge exponent. It may also match in a string, which is harmless. */
const LONG_NUMBER = /(?:^|[:,[])\s*-?(?:[\d.]{16}|[\d.]+[eE][+-]?\d{3})/
/** The closing quote is optional. Otherwise a string that was cut short is scanned again from each escaped quote. */
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"?|-?\d[\d.eE+-]*/gs

export const JSON_TYPE = 'application/json'

/** If true, the text must be published as bytes with `JSON_TYPE`, and not as its parsed value. */
export function mayLoseDigits(json: string): boolean {
  return LONG_NUMBER.test(json)
}

/** Returns the first integer of the JSON text that `JSON.parse` would change. */
export function roundedInteger(json: string): string | undefined {
  const isRounded = (token: string) =>
    /^-?\d{16,}$/.test(token) && (token.length > 300 || BigInt(Number(token)) !== BigInt(token))
  return json.match(STRING_OR_NUMBER)?.find(isRounded)
}

/** Parses JSON for display. Long numbers become marked strings, which `restoreDigits` turns into numbers again. */
export function parseKeepingDigits(json: string): unknown {
  const mark = (token: string) => (token[0] !== '"' && mayLoseDigits(token) ? `"\\u0000#${token}"` : token)
  return JSON.parse(mayLoseDigits(json) ? json.replace(STRING_OR_NUMBER, mark) : json)
}

/** `json` is the serialized form of a value that may hold results of `parseKeepingDigits`. */
export function restoreDigits(json: string): string {
  return json.replace(/(?<=^|[:,[])"\\u0000#(-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?)"(?=$|[,\]}])/g, '$1')
}
