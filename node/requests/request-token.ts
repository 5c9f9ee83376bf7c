/**
 * The token that a responder gets with a request and sends back with its reply. It contains the reply's destination,
 * and its nonce ties the reply to this attempt. A client that did not get the request cannot know the token.
 */
export interface RequestAddress {
  /** The id of the requester's node, to which the reply must be sent. */
  readonly node: string
  readonly requester: number
  readonly request: number
  readonly nonce: number
}

export function writeToken({ node, requester, request, nonce }: RequestAddress): string {
  // V8 prints a large number as a float, which takes twice as long.
  return `${requester}:${request}:${BigInt(nonce)}:${node}`
}

const DIGITS_MAX = 16

/** Parses the token that a responder sends back with its reply. Returns undefined if it is malformed. */
export function readToken(token: string): RequestAddress | undefined {
  const first = token.indexOf(':')
  const second = token.indexOf(':', first + 1)
  const third = token.indexOf(':', second + 1)
  const node = token.slice(third + 1)
  if (first < 0 || second < 0 || third < 0 || node === '' || node.includes(':')) return undefined
  const requester = readNumber(token, 0, first)
  const request = readNumber(token, first + 1, second)
  const nonce = readNumber(token, second + 1, third)
  return requester < 0 || request < 0 || nonce < 0 ? undefined : { node, requester, request, nonce }
}

/**
 * Parses a decimal number in a reply's token, and returns -1 unless it is a safe integer. A peer closes the connection
 * on which it receives a larger number, so one client could otherwise disconnect the nodes.
 */
function readNumber(text: string, from: number, to: number): number {
  if (to === from || to - from > DIGITS_MAX) return -1
  let value = 0
  for (let i = from; i < to; i++) {
    const digit = text.charCodeAt(i) - 0x30
    if (digit < 0 || digit > 9) return -1
    value = 10 * value + digit
  }
  return Number.isSafeInteger(value) ? value : -1
}
