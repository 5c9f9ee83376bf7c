/**
 * A virtual host is a namespace for queues and exchanges. It is the first word of their full names: the queue `orders`
 * of the virtual host `shop` has the full name `shop.orders`. So permissions, overrides and metrics apply to it by
 * pattern. Virtual hosts exist since machine version 5.
 */
import { DEFAULT_EXCHANGE } from './exchange.ts'
import { decodeName, encodeName } from './name-escape.ts'
import { DEAD_LETTERS } from './names.ts'
import { WRAPPED_PASSWORD_HASH } from './permissions/credentials.ts'
import { isAllowed, isAllowedForSome, type Need } from './permissions/decisions.ts'
import { hasKind, isKeyPattern, overlaps, splitKind } from './permissions/patterns.ts'
import { type DeniedPatterns, finePermissions, type Permissions } from './permissions/types.ts'

/** The virtual host that always exists. Its names have no prefix. */
export const ROOT_HOST = '/'

/** The name of the default exchange within a virtual host. Its routing keys are queue names without the prefix. */
export const DEFAULT_EXCHANGE_NAME = 'amq.default'

/** The size limit of a virtual host's prefix, bytes. The prefix also counts toward the length of each full name. */
const PREFIX_BYTES_MAX = 100
/** The cluster and the SDK create names that begin with these words, so no virtual host may be named after them. */
const reservedPrefixes: readonly string[] = ['amq', 'meshmq', 'sub']
const encoder = new TextEncoder()

export interface Prefixes {
  has(prefix: string): boolean
}

/** Returns the first word of the full names in this virtual host. `decodeName` reverses it. */
export function prefixOf(virtualHost: string): string {
  // A dot in a virtual host's name is escaped in lower case (`%2e`), and a dot in other names in upper case (`%2E`). So
  // an escaped name in the virtual host `/` never looks as if it had this prefix.
  return virtualHost
    .split('.')
    .map((part) => encodeName(part))
    .join('%2e')
}

/**
 * Returns the pattern that matches all names in a virtual host. `PREFIX.#` would not do, since it also matches the
 * plain name `PREFIX`, which belongs to the virtual host `/`.
 */
export function allOf(prefix: string): string {
  return `${prefix}.*.#`
}

export function virtualHostProblem(name: string): string | undefined {
  if (name === '') return 'the name of the virtual host is empty'
  if (name === ROOT_HOST) return `the virtual host '${ROOT_HOST}' always exists`
  if (name.length > PREFIX_BYTES_MAX || encoder.encode(prefixOf(name)).length > PREFIX_BYTES_MAX) {
    return `the name of the virtual host is longer than ${PREFIX_BYTES_MAX} bytes, with its escapes`
  }
  if (/[\p{Control}\p{Surrogate}]/u.test(name)) return 'the name of the virtual host has a control character in it'
  return reservedPrefixes.includes(name) ? `the prefix '${name}.' is reserved for the cluster` : undefined
}

/** Returns the prefix of the virtual host that has this full name. Returns undefined if the name belongs to `/`. */
export function prefixIn(fullName: string, prefixes: Prefixes): string | undefined {
  const dot = fullName.indexOf('.')
  const word = dot < 0 ? undefined : fullName.slice(0, dot)
  return word !== undefined && prefixes.has(word) ? word : undefined
}

/** Converts between the local names in one virtual host, which may be any strings, and full names. */
export class Namespace {
  readonly name: string
  /** The virtual host's name prefix, such as `shop` in `shop.orders`. Undefined for the virtual host `/`. */
  readonly prefix: string | undefined
  readonly defaultExchange: string
  readonly #prefixes: Prefixes

  /** `prefixes` has the name prefixes of all virtual hosts. It is not copied, so later changes take effect. */
  constructor(name: string, prefixes: Prefixes) {
    this.name = name
    this.prefix = name === ROOT_HOST ? undefined : prefixOf(name)
    this.defaultExchange = this.prefix === undefined ? DEFAULT_EXCHANGE : `${this.prefix}.${DEFAULT_EXCHANGE_NAME}`
    this.#prefixes = prefixes
  }

  static of(fullName: string, prefixes: Prefixes): Namespace {
    const prefix = prefixIn(fullName, prefixes)
    return new Namespace(prefix === undefined ? ROOT_HOST : decodeName(prefix), prefixes)
  }

  /** False if the virtual host was never added, or has been removed. */
  get exists(): boolean {
    return this.prefix === undefined || this.#prefixes.has(this.prefix)
  }

  /**
   * Converts a name within the virtual host to its cluster-wide name, such as `orders` to `shop.orders`. Distinct names
   * stay distinct, also across virtual hosts. The empty name stays empty.
   */
  fullName(name: string): string {
    if (this.prefix !== undefined) return name === '' ? '' : `${this.prefix}.${encodeName(name, 1)}`
    const encoded = encodeName(name)
    // In the virtual host `/`, a name such as `shop.orders` could be mistaken for a name in the virtual host `shop`.
    // Escaping the first dot prevents that.
    return prefixIn(encoded, this.#prefixes) === undefined ? encoded : encoded.replace('.', '%2E')
  }

  /** Returns the local name for a full name. A name of another virtual host keeps its prefix. */
  localName(fullName: string): string {
    const isPrefixed = this.prefix !== undefined && fullName.startsWith(`${this.prefix}.`)
    return decodeName(isPrefixed ? fullName.slice(this.prefix.length + 1) : fullName)
  }

  fullExchange(name: string): string {
    return name === '' ? this.defaultExchange : this.fullName(name)
  }

  localExchange(fullName: string): string {
    return fullName === this.defaultExchange ? '' : this.localName(fullName)
  }

  contains(fullName: string): boolean {
    return prefixIn(fullName, this.#prefixes) === this.prefix
  }
}

/**
 * Whether the user's wildcards stand for the virtual host `/`, as in RabbitMQ. That holds for the users of RabbitMQ's
 * permissions `read`, `write` and `configure`, and for imported ones. An admin could grant itself any virtual host.
 */
export function isLimitedToKnownHosts({
  rights,
  password = '',
}: Permissions & { readonly password?: string }): boolean {
  const hasFine = finePermissions.some((list) =>
    rights[list]?.some((pattern) => /^[*#]/.test(pattern) && !hasKind(pattern)),
  )
  return !rights.admin && (hasFine || WRAPPED_PASSWORD_HASH.test(password))
}

/**
 * Returns the user's denied patterns, extended so that no wildcard reaches the new virtual host. Returns undefined if
 * nothing changes. A permission that already names the whole virtual host was granted on purpose, and stays.
 */
export function deniedForNewHost({ rights, denied = {} }: Permissions, prefix: string): DeniedPatterns | undefined {
  const all = allOf(prefix)
  const isInHost = (pattern: string) => pattern.startsWith(`${prefix}.`)
  const changes = ([...finePermissions, 'publish'] as const).flatMap((list) => {
    const own = [...(list === 'publish' ? [] : (rights.queues ?? [])), ...(rights[list] ?? [])]
    const isReached = own.some((each) => !hasKind(each) && !isInHost(each) && overlaps(each, all))
    if (!isReached || own.includes(all) || own.includes(`${prefix}.#`) || denied[list]?.includes(all)) return []
    // The shared dead-letter queue may get messages of the virtual host.
    return [[list, [...new Set([...(denied[list] ?? []), all, ...(list === 'publish' ? [] : [DEAD_LETTERS])])]]]
  })
  return changes.length === 0 ? undefined : { ...denied, ...Object.fromEntries(changes) }
}

export function mayUseHost(user: Permissions, prefix: string): boolean {
  return ([...finePermissions, 'publish'] as const).some((each) => isAllowedForSome(user, each, allOf(prefix)))
}

/**
 * Whether the user's permissions are limited to virtual hosts other than `/`. The user must have at least one pattern
 * for queues. The permission `respond` is ignored.
 */
export function isConfinedToHosts({ rights }: Permissions, prefixes: Prefixes): boolean {
  const { publish = [], subscribe = [] } = rights
  const ofQueues = (['queues', ...finePermissions] as const)
    .flatMap((permission) => rights[permission] ?? [])
    .filter((pattern) => !isKeyPattern(pattern))
  const isInHost = (pattern: string) => prefixIn(splitKind(pattern)[1], prefixes) !== undefined
  return ofQueues.length > 0 && [ofQueues, publish, subscribe].every((patterns) => patterns.every(isInHost))
}

function isHostPattern(pattern: string, prefixes: Prefixes): boolean {
  const prefix = prefixIn(pattern, prefixes)
  return prefix !== undefined && (pattern === allOf(prefix) || pattern === `${prefix}.#`)
}

/**
 * Whether the user has the permission for all names in the virtual host `/`. The check skips denied patterns that
 * belong to other virtual hosts, and the denied pattern that is passed as `ignored`.
 */
export function isAllowedInRoot(user: Permissions, need: Need, prefixes: Prefixes, ignored?: string): boolean {
  const isInRoot = (pattern: string) => !isHostPattern(pattern, prefixes) && pattern !== ignored
  const denied = Object.entries(user.denied ?? {}).map(([list, patterns]) => [list, patterns?.filter(isInRoot)])
  return isAllowed({ rights: user.rights, denied: Object.fromEntries(denied) }, need, '#')
}
