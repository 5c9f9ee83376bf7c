/**
 * Translates a user's RabbitMQ permissions. RabbitMQ's configure, write and read become meshmq's permissions of the
 * same names. They differ for some operations: in meshmq, purging and binding need `configure`. Each difference is
 * reported, whether the user gains or loses access. Names that match all three regular expressions get the combined
 * permission `queues` instead, which takes fewer patterns.
 */

import { limits } from '../../../../wire/limits.ts'
import { builtInExchanges, TOPICS_EXCHANGE } from '../../../../wire/model/exchange.ts'
import { DEAD_LETTERS, patternProblem } from '../../../../wire/model/names.ts'
import { covers, includesPattern, overlaps } from '../../../../wire/model/permissions/patterns.ts'
import { escapeBraces, mapPatterns } from '../../../../wire/model/permissions/placeholders.ts'
import { type FinePermission, finePermissions } from '../../../../wire/model/permissions/types.ts'
import { permissionProblem } from '../../../../wire/model/permissions/validation.ts'
import { allOf } from '../../../../wire/model/virtual-host.ts'
import type { Expression } from './expression.ts'
import { beginsWithWildcard, type Host } from './host.ts'
import { quoted } from './user-expressions.ts'

const BUILT_IN = Object.keys(builtInExchanges)
const LITERAL = String.raw`(?:[\w:-]|\\[.:-])+`
/** Recognizes the regular expressions that only test for prefixes, such as `^shop-` and `^(a|b)_.*`. */
const ONLY_PREFIXES = new RegExp(
  String.raw`^\^(?:${LITERAL}|\((?:\?:)?${LITERAL}(?:\|${LITERAL})*\)(?:${LITERAL})?)(?:\.\*\$?)?$`,
)

/** The names and patterns that a user is granted for one permission, such as `read`, in one virtual host. */
interface Grant {
  readonly host: Host
  /** The allowed patterns, over the cluster's names (with the virtual host's prefix). */
  readonly patterns: readonly string[]
  /** The full names of the allowed queues and exchanges, among those in the imported definitions file. */
  readonly names: readonly string[]
  /**
   * The exchanges, by their full names, that are denied although the patterns match them. RabbitMQ restricts their
   * routing keys with a topic permission, which meshmq cannot express.
   */
  readonly denied: readonly string[]
  /** Whether `patterns` match every name that the user's regular expressions allow in RabbitMQ. */
  readonly isExact: boolean
}

type List = 'queues' | FinePermission | 'publish'

export interface PatternPermissions {
  readonly rights: Readonly<Record<List | 'subscribe', string[]>>
  readonly denied: Readonly<Record<List, string[]>>
  /** Whether the user may use all queues of all virtual hosts. */
  readonly isUnrestricted: boolean
}

/** `prefixes` are the prefixes of all virtual hosts, in the file and in the cluster. */
export function translatePermissions(
  user: string,
  hosts: readonly Host[],
  prefixes: ReadonlySet<string>,
): PatternPermissions {
  const all = hosts.flatMap((host) => grantsIn(host, user, prefixes) ?? [])
  const combined = (permission: List, deniedToo: readonly List[] = []) => {
    const grantsOf = (list: List) => all.map((each) => each[list])
    return combine(user, permission, grantsOf(permission), prefixes, deniedToo.flatMap(grantsOf))
  }
  const [queues, publish] = [combined('queues', finePermissions), combined('publish')]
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
  const closeDeadLetters = ({ allowed, denied }: Combined) => {
    if (!isUnrestricted && allowed.some((pattern) => covers(pattern, DEAD_LETTERS))) denied.push(DEAD_LETTERS)
  }
  closeDeadLetters(queues)
  const [read, write, configure] = finePermissions.map((permission) => {
    const own = combined(permission)
    closeDeadLetters(own)
    // Leave out the patterns that the user's permission `queues` already covers. `queues` allows reading and writing
    // queues, but not deleting them (`configure`) or publishing to an exchange (`publish`).
    const isIncluded = (pattern: string) =>
      permission !== 'configure' && queues.allowed.some((each) => includesPattern(each, pattern))
    return {
      allowed: own.allowed.filter((pattern) => !isIncluded(pattern)),
      denied: own.denied.filter((pattern) => !queues.denied.includes(pattern)),
    }
  }) as [Combined, Combined, Combined]
  const partOf = (part: keyof Combined) => ({
    queues: queues[part],
    read: read[part],
    write: write[part],
    configure: configure[part],
    publish: publish[part],
  })
  return {
    rights: mapPatterns({ ...partOf('allowed'), subscribe: all.flatMap((each) => each.subscribe) }, escapeBraces),
    denied: mapPatterns(partOf('denied'), escapeBraces),
    isUnrestricted,
  }
}

function grantsIn(host: Host, user: string, prefixes: ReadonlySet<string>) {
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
  const queueNames = host.file.queues.map(({ name }) => name)
  const names = [...queueNames, ...exchanges]
  const grantOf = (expressions: readonly Expression[], allowed: readonly string[]) =>
    grantFor(host, prefixes, expressions, allowed)
  // Using a name needs configure, write and read. Built-in exchanges need no configure, as nobody can change them.
  const usable = read.filter(write.filter([...configure.filter(names), ...BUILT_IN]))
  const writable = write.filter([...exchanges, ...BUILT_IN])
  let queues = grantOf([configure, write, read], usable)
  let publish = grantOf([write], writable)
  // In RabbitMQ, the permission `write` on the default exchange lets a user send to every queue.
  const sendsToAll = write.filter(['amq.default']).length > 0
  const sendable = sendsToAll ? queueNames.filter((name) => !exchanges.includes(name)) : []
  const fine = {
    read: grantOf([read], read.filter([...names, ...BUILT_IN])),
    write: grantOf([write], [...write.filter([...names, ...BUILT_IN]), ...sendable]),
    configure: grantOf([configure], configure.filter(names)),
  }
  for (const { source } of new Set([configure, write, read].filter((each) => !each.isUsable))) {
    omit(`'${source}' cannot be evaluated, and allows nothing`)
  }
  reportDifferences(
    fine,
    queueNames.map((name) => host.namespace.fullName(name)),
    sendsToAll,
    omit,
  )
  if (configure.filter(['amq.gen-a']).length > 0 && !allows(fine.configure, host.namespace.fullName('amq.gen-a'))) {
    omit(`it cannot declare server-named queues, which needs 'configure' for ${host.fullPattern('amq.gen*')}`)
  }
  // The routing keys with which the user may publish to and bind from the exchange `amq.topic` of the host `/`.
  const keys = {
    write: writable.includes(TOPICS_EXCHANGE) ? ['#'] : [],
    read: read.filter([TOPICS_EXCHANGE]).length > 0 ? ['#'] : [],
  }
  for (const topic of host.file.topic_permissions.filter((each) => each.user === user)) {
    for (const access of ['write', 'read'] as const) {
      const { patterns, isExact } = expressionOf(withVariables(topic[access], user, host))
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
  if (host.prefix !== undefined) return { ...fine, queues, publish, subscribe: [] }
  // Grant `subscribe` only to a user who may use some queue. In RabbitMQ, a user needs a queue to receive a topic's
  // messages, whereas meshmq's `subscribe` would allow that without one.
  const subscribe = queues.patterns.length + queues.names.length > 0 ? keys.read : []
  return { ...fine, queues, publish: withinKeys(publish, keys.write, omit), subscribe }
}

/** Fills in the variables that RabbitMQ expands in topic permissions. Each stands for its value as plain text. */
function withVariables(source: string, username: string, { namespace }: Host): string {
  return source.replace(/\{(username|vhost)\}/g, (_, name) => quoted(name === 'vhost' ? namespace.name : username))
}

/** Reports the operations that need different permissions in RabbitMQ and meshmq. `queues` are the imported queues. */
function reportDifferences(
  { read, write, configure }: Readonly<Record<FinePermission, Grant>>,
  queues: readonly string[],
  sendsToAll: boolean,
  omit: (reason: string) => void,
): void {
  /** Returns the queues and patterns that `grant` has and `other` lacks. */
  const beyond = (grant: Grant, other?: Grant) => [
    ...queues.filter((name) => allows(grant, name) && !(other && allows(other, name))),
    ...grant.patterns.filter((pattern) => !other?.patterns.some((each) => includesPattern(each, pattern))),
  ]
  const report = (names: readonly string[], text: (list: string) => string) =>
    names.length > 0 && omit(text(listed(names)))
  report(beyond(read, configure), (list) => `it cannot purge ${list}, which needs 'configure'`)
  report(beyond(write, configure), (list) => `it cannot bind ${list}, which needs 'configure'`)
  report(beyond(configure, read), (list) => `'configure' also allows purging ${list}, for which RabbitMQ needs read`)
  report(
    beyond(configure, write),
    (list) => `'configure' also allows unbinding ${list}, for which RabbitMQ needs write`,
  )
  if (!sendsToAll)
    report(beyond(write), (list) => `'write' also allows sending to ${list} through the default exchange`)
  else if (!write.patterns.includes(write.host.fullPattern('#')!)) {
    omit("through the default exchange it can send only to the file's queues, and to those that its patterns match")
  }
}

function grantFor(
  host: Host,
  prefixes: ReadonlySet<string>,
  expressions: readonly Expression[],
  names: readonly string[],
): Grant {
  // A regular expression such as `^shop-` is first converted to `shop-.#`, which matches only whole words. Widen that
  // to the prefix pattern `shop-*`. In the virtual host `/`, do not widen it if it would then match the names of
  // another virtual host.
  const asPrefix = (pattern: string) => {
    const stem = /^([^*#%]+)\.#$/.exec(pattern)?.[1]
    const isForeign = host.prefix === undefined && [...prefixes].some((prefix) => prefix.startsWith(stem ?? ''))
    return stem === undefined || isForeign ? pattern : `${stem}*`
  }
  const converted = expressions.map(({ source, isExact, patterns: words }) => {
    const patterns = words.map(asPrefix)
    return {
      patterns,
      isExact: isExact || (ONLY_PREFIXES.test(source) && patterns.every((each) => each.endsWith('*'))),
    }
  })
  const local = converted.map(({ patterns }) => patterns).reduce(intersect)
  const patterns = local.flatMap((pattern) => host.fullPattern(pattern) ?? [])
  // The patterns are exact if two things hold: one regular expression was converted to patterns without loss, and all
  // its patterns have survived the intersection with the other expressions.
  const isWhole = converted.some((each) => each.isExact && each.patterns.every((pattern) => local.includes(pattern)))
  const isExact = patterns.length === local.length && isWhole
  return { host, patterns, names: names.map((name) => host.namespace.fullName(name)), denied: [], isExact }
}

/**
 * Narrows a `publish` permission in the virtual host `/` to the routing keys that the user may use on `amq.topic`. That
 * is needed because in `/`, the patterns of `publish` apply both to exchange names and to these routing keys.
 */
function withinKeys(publish: Grant, keys: readonly string[], omit: (reason: string) => void): Grant {
  const patterns = intersect(publish.patterns, keys)
  const isLost = (key: string) => !patterns.some((pattern) => includesPattern(pattern, key))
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
 * Merges what a user is granted for one permission in all virtual hosts. A wildcard granted in `/` would also match
 * names in other virtual hosts, so the result has denied patterns for the hosts that the user may not use. `affected`
 * holds the user's grants of other permissions. The denied patterns must not block those grants.
 */
function combine(
  user: string,
  permission: List,
  grants: readonly Grant[],
  prefixes: ReadonlySet<string>,
  affected: readonly Grant[],
): Combined {
  const closed = [...prefixes].map(allOf).filter((all) => !grants.some(({ patterns }) => patterns.includes(all)))
  // Denied patterns override allowed patterns. So if the user may use only some names of a virtual host, denying that
  // whole host would block those names too.
  const isPartial = ({ host, patterns, names }: Grant) =>
    host.prefix !== undefined && closed.includes(allOf(host.prefix)) && patterns.length + names.length > 0
  const canDeny = ![...grants, ...affected].some(isPartial) && closed.length < limits.permissionPatternsMax
  const allowed: string[] = []
  for (const grant of grants) {
    const omit = (reason: string) => grant.host.omit('permissions of', user, reason)
    const patterns = grant.patterns.filter(
      (each) => (canDeny || !beginsWithWildcard(each)) && !permissionProblem(permission, [each]),
    )
    const names = grant.names.filter((name) => !patterns.some((each) => covers(each, name)) && !patternProblem(name))
    const wanted = [...new Set([...patterns, ...names])]
    const excess = wanted.splice(limits.permissionPatternsMax - allowed.length)
    allowed.push(...wanted)
    // Do not report names that are missing from the combined permission `queues`. The user gets them through the
    // separate permissions `read`, `write` and `configure`.
    if (permission === 'queues') continue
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

function allows({ patterns, names }: Grant, fullName: string): boolean {
  return names.includes(fullName) || patterns.some((pattern) => covers(pattern, fullName))
}

function intersect(first: readonly string[], second: readonly string[]): string[] {
  const within = (some: readonly string[], others: readonly string[]) =>
    some.filter((pattern) => others.some((other) => includesPattern(other, pattern)))
  return [...new Set([...within(first, second), ...within(second, first)])]
}

function listed(names: readonly string[]): string {
  const shown = [...new Set(names)].map((name) => `'${name}'`)
  const more = shown.splice(5).length
  return (shown.join(', ') || 'none') + (more > 0 ? ` and ${more} more` : '')
}
