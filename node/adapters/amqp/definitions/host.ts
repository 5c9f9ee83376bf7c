/**
 * A virtual host during an import of RabbitMQ's definitions. Holds the host's items from the file, maps their names to
 * the cluster's names, and records which items were left out.
 */

import { overlaps } from '../../../../wire/model/permissions/patterns.ts'
import type { StepCounter } from '../../../../wire/model/policies/regex.ts'
import { allOf, Namespace } from '../../../../wire/model/virtual-host.ts'
import { Expression } from './expression.ts'
import type { FileHost } from './file.ts'

/**
 * The cluster's shared dead-letter queue. It may hold messages of all virtual hosts, so a user who is restricted to
 * some of them must not get access to it.
 */

/** An item of the file that is not imported, or only in part. */
export interface Omission {
  /** The kind of item, such as `queue` or `policy`. */
  readonly kind: string
  readonly name: string
  /** The item's virtual host. Absent for items of the whole broker, such as users. */
  readonly vhost?: string
  readonly reason: string
}

export class Host {
  readonly file: FileHost
  readonly namespace: Namespace
  /** The first word of the full names of this virtual host's queues and exchanges. Undefined for the host `/`. */
  readonly prefix: string | undefined
  /** Counts and limits the work of matching regular expressions. Set only if the import runs inside a node. */
  readonly counter: StepCounter | undefined
  /** The prefixes of all virtual hosts, in the file and in the cluster. */
  readonly #prefixes: ReadonlySet<string>
  readonly #omissions: Omission[]
  readonly #expressions = new Map<string, Expression>()

  constructor(file: FileHost, prefixes: ReadonlySet<string>, omissions: Omission[], counter?: StepCounter) {
    this.counter = counter
    this.file = file
    this.namespace = new Namespace(file.name, prefixes)
    this.prefix = this.namespace.prefix
    this.#prefixes = prefixes
    this.#omissions = omissions
  }

  omit(kind: string, name: string, reason: string): void {
    this.#omissions.push({ kind, name, ...(kind !== 'virtual host' && { vhost: this.file.name }), reason })
  }

  expression(source: string): Expression {
    return this.#expressions.getOrInsertComputed(source, () => new Expression(source, this.counter))
  }

  /**
   * Converts a pattern of local names to one of full names. Returns undefined if the pattern would name another virtual
   * host. In `/`, a pattern that begins with a wildcard also matches the names in all other virtual hosts.
   */
  fullPattern(pattern: string): string | undefined {
    if (this.prefix !== undefined) return pattern === '#' ? allOf(this.prefix) : `${this.prefix}.${pattern}`
    const [first = ''] = pattern.split('.')
    return this.#prefixes.has(first) && overlaps(pattern, allOf(first)) ? undefined : pattern
  }
}

export function beginsWithWildcard(pattern: string): boolean {
  return pattern[0] === '*' || pattern[0] === '#'
}
