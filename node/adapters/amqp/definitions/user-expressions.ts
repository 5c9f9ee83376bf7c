/**
 * Shows a user's permissions in a virtual host as RabbitMQ's three regular expressions.
 *
 * In meshmq only patterns grant access, but deployment tools expect to read back the expressions that they have set. So
 * the user's metadata stores these expressions, with a digest of the access that they granted. If the patterns change
 * later, the digest no longer matches, and the expressions shown are derived from the patterns instead.
 */
import { createHash } from 'node:crypto'
import type { UserMetadata, UserMetadataChanges } from '../../../../wire/model/management/metadata.ts'
import { decodeName } from '../../../../wire/model/name-escape.ts'
import { hasKind, includesPattern } from '../../../../wire/model/permissions/patterns.ts'
import type { FinePermission, Permissions } from '../../../../wire/model/permissions/types.ts'
import { allOf, type Namespace } from '../../../../wire/model/virtual-host.ts'

export type Expressions = Readonly<Record<FinePermission, string>>

/** Returns a user's permissions in the virtual host as RabbitMQ's regular expressions, or undefined if it has none. */
export function expressionsIn(
  user: Permissions & { readonly metadata?: UserMetadata },
  host: Namespace,
): Expressions | undefined {
  const derived = derivedExpressions(user, host)
  const [digest, configure = '', write = '', read = ''] = user.metadata?.[keyOf(host)]?.split('\n') ?? []
  return digest !== undefined && digest === digestOf(derived) ? { configure, write, read } : derived
}

/**
 * Returns the change that stores RabbitMQ's regular expressions `given` in the user's metadata, so that tools can read
 * them back. The change removes the stored expressions instead if `given` is undefined, or can be derived from the
 * user's patterns.
 */
export function expressionsMetadata(user: Permissions, host: Namespace, given?: Expressions): UserMetadataChanges {
  const derived = derivedExpressions(user, host)
  const isNeeded = given !== undefined && textOf(given) !== textOf(derived)
  return { [keyOf(host)]: isNeeded ? `${digestOf(derived)}\n${textOf(given)}` : null }
}

function keyOf({ name }: Namespace): string {
  return `permissions:${name}`
}

function textOf(expressions: Expressions | undefined): string {
  const sources = expressions ? [expressions.configure, expressions.write, expressions.read] : []
  return sources.map((source) => source.replaceAll('\n', '\\n')).join('\n')
}

function digestOf(expressions: Expressions | undefined): string {
  return createHash('sha256').update(textOf(expressions)).digest('base64url').slice(0, 12)
}

/** Returns what the user may do in the virtual host, or undefined if that is nothing. */
export function derivedExpressions({ rights, denied = {} }: Permissions, host: Namespace): Expressions | undefined {
  const expressionOf = (permission: FinePermission) => {
    const [allowed, excluded] = [rights, denied].map((lists) => [
      ...new Set(
        [...(lists.queues ?? []), ...(lists[permission] ?? [])].flatMap((each) => localExpression(each, host)),
      ),
    ]) as [string[], string[]]
    if (allowed.length === 0 || excluded.includes('.*')) return ''
    if (allowed.includes('.*') && excluded.length === 0) return '.*'
    const exceptions = excluded.length === 0 ? '' : `(?!(${excluded.join('|')})$)`
    return `^${exceptions}${allowed.includes('.*') ? '.*' : `(${allowed.join('|')})`}$`
  }
  const expressions = { configure: expressionOf('configure'), write: expressionOf('write'), read: expressionOf('read') }
  return Object.values(expressions).some(Boolean) ? expressions : undefined
}

/**
 * Converts a permission pattern to a regular expression over the virtual host's local names. Returns an empty list if
 * the pattern matches no name in that host.
 */
function localExpression(pattern: string, host: Namespace): string[] {
  if (hasKind(pattern)) return []
  // Leave out patterns for the cluster's internal queues (`meshmq.`), which AMQP clients do not use.
  if (host.prefix === undefined)
    return host.contains(pattern) && !pattern.startsWith('meshmq.') ? [toExpression(pattern)] : []
  if (includesPattern(pattern, allOf(host.prefix))) return ['.*']
  const [first, ...rest] = pattern.split('.')
  if (first === '#') return [toExpression(pattern)]
  return (first === '*' || first === host.prefix) && rest.length > 0 ? [toExpression(rest.join('.'))] : []
}

/** Returns the regular expression that matches this text. Users read it, and `RegExp.escape` would obscure letters. */
export function quoted(text: string): string {
  return text.replace(/[$()*+.?[\\\]^{|}]/g, '\\$&')
}

function toExpression(pattern: string): string {
  if (pattern === '#' || pattern === '*.#') return '.*'
  const literal = (text: string) => quoted(decodeName(text))
  const isPrefix = /[^.]\*$/.test(pattern)
  const words = (isPrefix ? pattern.slice(0, -1) : pattern).split('.')
  const parts = words.map((word, i) => {
    // The wildcard `#` may match zero words (`a.#` matches `a`), so the dot next to it must be optional too.
    if (word === '#') return i === 0 ? '(.*\\.)?' : '(\\..*)?'
    const dot = i === 0 || (i === 1 && words[0] === '#') ? '' : '\\.'
    return dot + (word === '*' ? '[^.]+' : literal(word))
  })
  return parts.join('') + (isPrefix ? '.*' : '')
}
