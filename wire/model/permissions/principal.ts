/**
 * A *principal* is whoever acts and owns things in the cluster. It is a user's name, followed by the values of the claims
 * that the user's placeholders name: `customer org=acme sub=ann`. Without such claims it is just the name.
 *
 * The state stores principals as the users of sessions, and as owners, creators and authors. Quotas belong to the user.
 */

/** The placeholder for the user's own name. All others name claims. */
export const USER_PLACEHOLDER = 'user'

/** A user's name has at most 63 characters, and each of its claims takes fewer than 400. */
export const PRINCIPAL_CHARS_MAX = 4_096

const encoder = new TextEncoder()

export function userNameOf(principal: string): string {
  const space = principal.indexOf(' ')
  return space < 0 ? principal : principal.slice(0, space)
}

/** Whether the principal is one of many who log in as its user. */
export function hasClaims(principal: string): boolean {
  return principal.includes(' ')
}

/**
 * Returns the word that a placeholder stands for if its claim has this value. Dots, `*`, `#`, `%`, `~`, white space and
 * control characters are written as `~` and two hex digits for each byte, so `ann@shop.example` becomes
 * `ann@shop~2Eexample`.
 */
export function encodeWord(value: string | number): string {
  // AMQP, Redis and URLs pass `~` unchanged, but not `%`.
  const escaped = (byte: number) => `~${byte.toString(16).toUpperCase().padStart(2, '0')}`
  return value
    .toString()
    .replace(/[.*#%~\s\p{Control}]/gu, (char) => Array.from(encoder.encode(char), escaped).join(''))
}

/** Returns the words that the principal's placeholders stand for, by their names. */
export function placeholdersOf(principal: string): Record<string, string> {
  const [user = '', ...claims] = principal.split(' ')
  const pairs = claims.flatMap((claim) => {
    const equals = claim.indexOf('=')
    return equals < 0 ? [] : [[claim.slice(0, equals), claim.slice(equals + 1)]]
  })
  return Object.fromEntries([[USER_PLACEHOLDER, encodeWord(user)], ...pairs])
}

/** Returns the words of the principal's claims. */
export function claimWordsOf(principal: string): string[] {
  const { [USER_PLACEHOLDER]: _user, ...claims } = placeholdersOf(principal)
  return Object.values(claims)
}

/**
 * Returns the id under which the cluster remembers the principal's `dedupId`. Otherwise one customer could suppress or
 * replace the message of another in a queue that they share.
 */
export function ownDedupId(principal: string, dedupId: string): string {
  return hasClaims(principal) ? `${principal}\n${dedupId}` : dedupId
}
