/**
 * Translates a user's RabbitMQ permissions. Where there is no equivalent, the result allows less: `queues` stands for
 * configure, write and read together, so a name gets `queues` only if all three expressions match it. In one case the
 * result allows more: `publish` for an exchange also allows the topic of the same name.
 */

import { limits } from '../../../../wire/limits.ts'
import { builtInExchanges, TOPICS_EXCHANGE } from '../../../../wire/model/exchange.ts'
import { patternProblem } from '../../../../wire/model/names.ts'
import { covers, overlaps } from '../../../../wire/model/permissions.ts'
import { allOf } from '../../../../wire/model/virtual-host.ts'
import type { Expression } from './expression.ts'
import { beginsWithWildcard, DEAD_LETTERS, type Host } from './host.ts'

const BUILT_IN = Object.keys(builtInExchanges)

/** What one permission allows in one virtual host. */
interface Grant {
  readonly host: Host
  /** The allowed patterns, over the cluster's names (with the virtual host's prefix). */
  readonly patterns: readonly string[]
  /** The full names of the file's queues and exchanges that are allowed. */
  readonly names: readonly string[]
  /**
   * The exchanges, by their full names, that are denied although the patterns match them. RabbitMQ restricts their
   * routing keys with a topic permission, which meshmq cannot express.
   */
  readonly denied: readonly string[]
  /** Whether the patterns match all that RabbitMQ allows. */
  readonly isExact: boolean
}

export interface PatternPermissions {
  readonly rights: Readonly<Record<'queues' | 'publish' | 'subscribe', string[]>>
  readonly denied: Readonly<Record<'queues' | 'publish', string[]>>
  /** Whether the user may use all queues of all virtual hosts. */
  readonly isUnrestricted: boolean
}

/**
 * Translates the permissions of one user. `prefixes` are the prefixes of all virtual hosts, in the file and in the
 * cluster.
 */
export function translatePermissions(
  user: string,
  hosts: readonly Host[],
  prefixes: ReadonlySet<string>,
): PatternPermissions {
  const all = hosts.flatMap((host) => grantsIn(host, user) ?? [])
  const [queues, publish] = (['queues', 'publish'] as const).map((permission) =>
    combine(
      user,
      permission,
      all.map((each) => each[permission]),
      prefixes,
    ),
  ) as [Combined, Combined]
  for (const { host, patterns, names } of all.map((each) => each.publish)) {
    const omit = (reason: string) => host.omit('permissions of', user, reason)
    const closed = publish.denied.filter((each) => each.endsWith('#'))
    if (host.prefix === undefined) {
      if (closed.length > 0) omit(`on amq.topic it cannot publish with the routing keys ${listed(closed)}`)
    } else if (patterns.length + names.length > 0 && !publish.allowed.includes('#')) {
      omit(`'publish' also allows topics that begin with '${host.prefix}.', which are routing keys on amq.topic of '/'`)
    }
  }
  const isUnrestricted = queues.allowed.includes('#') && queues.denied.length === 0
  if (!isUnrestricted && queues.allowed.some((pattern) => covers(pattern, DEAD_LETTERS)))
    queues.denied.push(DEAD_LETTERS)
  return {
    rights: { queues: queues.allowed, publish: publish.allowed, subscribe: all.flatMap((each) => each.subscribe) },
    denied: { queues: queues.denied, publish: publish.denied },
    isUnrestricted,
  }
}

function grantsIn(host: Host, user: string) {
  const permission = host.file.permissions.findLast((each) => each.user === user)
  if (permission === undefined) return undefined
  const omit = (reason: string) => host.omit('permissions of', user, reason)
  // RabbitMQ treats an empty regular expression as `^$`, which allows nothing.
  const expressionOf = (source: string) => host.expression(source || '^$')
  const [configure, write, read] = [permission.configure, permission.write, permission.read].map(expressionOf) as [
    Expression,
    Expression,
    Expression,
  ]
  const exchanges = host.file.exchanges.map(({ name }) => name).filter(Boolean)
  const names = [...host.file.queues.map(({ name }) => name), ...exchanges]
  // The built-in exchanges need only write and read, since nobody can configure them.
  const usable = read.filter(write.filter([...configure.filter(names), ...BUILT_IN]))
  const writable = write.filter([...exchanges, ...BUILT_IN])
  let queues = grantOf(host, [configure, write, read], usable)
  let publish = grantOf(host, [write], writable)
  for (const { source } of new Set([configure, write, read].filter((each) => !each.isUsable))) {
    omit(`'${source}' cannot be evaluated, and allows nothing`)
  }
  const used = new Set(usable)
  const partial = [...read.filter(names), ...(writable.length > 0 ? [] : write.filter(names))].filter(
    (name) => !used.has(name),
  )
  if (partial.length > 0) {
    omit(`it cannot consume from or bind ${listed(partial)}: 'queues' would allow configure, write and read together`)
  }
  if (write.filter(['amq.default']).length > 0 && !queues.patterns.includes(host.fullPattern('#')!)) {
    omit("through the default exchange it can send only to the queues for which it has 'queues'")
  }
  if (configure.filter(['amq.gen-a']).length > 0 && !allows(queues, 'amq.gen-a')) {
    omit(`it cannot declare server-named queues, which needs 'queues' for ${host.fullPattern('amq.#')}`)
  }
  // The routing keys with which the user may publish to and bind from the exchange `amq.topic` of the host `/`.
  const keys = {
    write: writable.includes(TOPICS_EXCHANGE) ? ['#'] : [],
    read: read.filter([TOPICS_EXCHANGE]).length > 0 ? ['#'] : [],
  }
  for (const topic of host.file.topic_permissions.filter((each) => each.user === user)) {
    for (const access of ['write', 'read'] as const) {
      const { patterns, isExact } = expressionOf(topic[access])
      if (patterns.includes('#')) continue
      if (host.prefix === undefined && topic.exchange === TOPICS_EXCHANGE) {
        keys[access] = intersect(keys[access], patterns)
        if (!isExact)
          omit(`of the routing keys '${topic[access]}' on amq.topic, it may ${access} only ${listed(keys[access])}`)
        continue
      }
      const name = host.namespace.fullName(topic.exchange)
      if (access === 'write') publish = { ...publish, denied: [...publish.denied, name] }
      else queues = { ...queues, denied: [...queues.denied, name] }
      const action = access === 'write' ? 'publish to' : 'declare or bind'
      omit(
        `it cannot ${action} the exchange '${topic.exchange}': only amq.topic of '/' has permissions for routing keys`,
      )
    }
  }
  if (host.prefix !== undefined) return { queues, publish, subscribe: [] }
  // A subscription needs no permission for a queue, whereas a RabbitMQ user needs a queue to bind. So only a user who
  // may use some queue gets `subscribe`.
  const subscribe = queues.patterns.length + queues.names.length > 0 ? keys.read : []
  return { queues, publish: withinKeys(publish, keys.write, omit), subscribe }
}

function grantOf(host: Host, expressions: readonly Expression[], names: readonly string[]): Grant {
  const lists = expressions.map(({ patterns }) => patterns)
  const local = lists.reduce(intersect)
  const patterns = local.flatMap((pattern) => host.fullPattern(pattern) ?? [])
  // The grant is exact if one of the regular expressions was converted to patterns without loss, and the intersection
  // with the other expressions has kept all of those patterns.
  const isWhole = (each: Expression) => each.isExact && each.patterns.every((pattern) => local.includes(pattern))
  const isExact = patterns.length === local.length && expressions.some(isWhole)
  return { host, patterns, names: names.map((name) => host.namespace.fullName(name)), denied: [], isExact }
}

/**
 * Narrows a `publish` permission in the virtual host `/` to the routing keys that the user may use on `amq.topic`.
 * There, this one permission covers both the names of exchanges and these routing keys.
 */
function withinKeys(publish: Grant, keys: readonly string[], omit: (reason: string) => void): Grant {
  const patterns = intersect(publish.patterns, keys)
  const isLost = (key: string) => !patterns.some((pattern) => covers(pattern, key))
  if (keys.some(isLost)) omit(`on amq.topic it can publish only with the routing keys ${listed(patterns)}`)
  const bound = publish.host.file.bindings.filter(({ source }) => source === TOPICS_EXCHANGE)
  const reachesQueues = (name: string) =>
    !keys.some((key) => covers(key, name)) && bound.some(({ routing_key: key }) => overlaps(key, name))
  const names = publish.names.filter((name) => name !== TOPICS_EXCHANGE)
  const withheld = names.filter(reachesQueues)
  if (withheld.length > 0) {
    omit(
      `it cannot publish to ${listed(withheld)}: that would also allow this routing key on amq.topic, which has a binding for it`,
    )
  }
  const isExact = publish.isExact && publish.patterns.every((pattern) => !isLost(pattern) || !/[*#]/.test(pattern))
  return { ...publish, patterns, names: names.filter((name) => !withheld.includes(name)), isExact }
}

interface Combined {
  readonly allowed: string[]
  readonly denied: string[]
}

/**
 * Merges a user's grants of one permission in all virtual hosts. A wildcard that is granted in `/` would also match the
 * names in other virtual hosts, so those that the user may not use are denied.
 */
function combine(user: string, permission: string, grants: readonly Grant[], prefixes: ReadonlySet<string>): Combined {
  const closed = [...prefixes].map(allOf).filter((all) => !grants.some(({ patterns }) => patterns.includes(all)))
  // A denied pattern overrides every allowed one, so a virtual host that the user may partly use cannot be denied.
  const isPartial = ({ host, patterns, names }: Grant) =>
    host.prefix !== undefined && closed.includes(allOf(host.prefix)) && patterns.length + names.length > 0
  const canDeny = !grants.some(isPartial) && closed.length < limits.permissionPatternsMax
  const allowed: string[] = []
  for (const grant of grants) {
    const omit = (reason: string) => grant.host.omit('permissions of', user, reason)
    const patterns = grant.patterns.filter((each) => (canDeny || !beginsWithWildcard(each)) && !patternProblem(each))
    const names = grant.names.filter((name) => !patterns.some((each) => covers(each, name)) && !patternProblem(name))
    const wanted = [...new Set([...patterns, ...names])]
    const excess = wanted.splice(limits.permissionPatternsMax - allowed.length)
    allowed.push(...wanted)
    if (excess.length > 0)
      omit(`'${permission}' lacks ${listed(excess)}: it has ${limits.permissionPatternsMax} patterns already`)
    if (!grant.isExact || patterns.length < grant.patterns.length) {
      const later = patterns.length === 0 ? 'no name' : `only ${listed(patterns)}`
      omit(
        `beyond the names in the file, '${permission}' covers ${later}: a wider pattern would allow more than RabbitMQ does`,
      )
    }
  }
  const others = allowed.some(beginsWithWildcard) ? closed : []
  return { allowed, denied: [...others, ...grants.flatMap(({ denied }) => denied)] }
}

function allows({ host, patterns }: Grant, name: string): boolean {
  return patterns.some((pattern) => covers(pattern, host.namespace.fullName(name)))
}

/** Returns patterns that match only what both lists match. */
function intersect(first: readonly string[], second: readonly string[]): string[] {
  const within = (some: readonly string[], others: readonly string[]) =>
    some.filter((pattern) => others.some((other) => covers(other, pattern)))
  return [...new Set([...within(first, second), ...within(second, first)])]
}

function listed(names: readonly string[]): string {
  const shown = [...new Set(names)].map((name) => `'${name}'`)
  const more = shown.splice(5).length
  return (shown.join(', ') || 'none') + (more > 0 ? ` and ${more} more` : '')
}
