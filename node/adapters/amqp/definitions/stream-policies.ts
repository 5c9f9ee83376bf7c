/** Applies policies to the retention of the streams that an import creates. Streams have no overrides. */
import { isDeepStrictEqual } from 'node:util'
import type { Table, Value } from '../codec/types.ts'
import { intervalOf } from '../mapping/stream-arguments.ts'
import type { FilePolicy } from './file.ts'
import type { Host } from './host.ts'
import { definedRetention, type Topology } from './topology.ts'

const TARGETS = ['all', 'queues', 'streams']
/**
 * The policy keys that set a retention. Each has a function that converts a value to a number, or returns undefined if
 * the value is invalid.
 */
const LIMITS: Readonly<Record<string, (value: Value | undefined) => number | undefined>> = {
  'max-age': intervalOf,
  'max-length-bytes': (value) => (Number.isInteger(value) && Number(value) >= 0 ? Number(value) : undefined),
}

/** Whether the policy's key sets the retention of streams. */
export function setsRetention(policy: FilePolicy, key: string): boolean {
  const isLimit = Object.hasOwn(LIMITS, key) && LIMITS[key]!(policy.definition[key]) !== undefined
  return isLimit && TARGETS.includes(policy['apply-to'])
}

/**
 * Sets the retention of the virtual host's new streams from its policies. As in RabbitMQ, a policy takes precedence
 * over a stream's argument. If both a policy and an operator policy apply, the lower limit wins.
 */
export function applyStreamPolicies(host: Host, { streams, newStreams }: Topology): void {
  const { namespace, file } = host
  const names = [...newStreams].filter((name) => namespace.contains(name)).map((name) => namespace.localName(name))
  if (names.length === 0) return
  const kinds = [file.policies, file.operatorPolicies].map((policies) => matchersOf(host, policies, names))
  for (const name of names) {
    const stream = streams.get(namespace.fullName(name))!
    const winners = kinds.map((matchers) => limitsFor(host, name, matchers))
    const table: Record<string, Value> = { ...stream.amqp }
    for (const [key, sizeOf] of Object.entries(LIMITS)) {
      const values = winners.map((limits) => limits[key]).filter((value) => value !== undefined)
      if (values.length > 0) table[`x-${key}`] = values.sort((a, b) => sizeOf(a)! - sizeOf(b)!)[0]!
    }
    streams.set(namespace.fullName(name), { ...stream, retention: definedRetention(table) })
  }
}

interface Matcher {
  readonly policy: FilePolicy
  readonly limits: Table
  readonly matches: ReadonlySet<string>
}

/**
 * Returns the policies with the names that they match, sorted by priority. A policy whose expression cannot be
 * evaluated might take precedence over the others, so it matches all names and sets nothing.
 */
function matchersOf(host: Host, policies: readonly FilePolicy[], names: readonly string[]): Matcher[] {
  return policies
    .filter((policy) => TARGETS.includes(policy['apply-to']))
    .sort((a, b) => b.priority - a.priority)
    .map((policy) => {
      const expression = host.expression(policy.pattern)
      const matches = new Set(expression.filter(names))
      if (!expression.isUsable) return { policy, limits: {}, matches: new Set(names) }
      const limits = Object.entries(policy.definition).filter(([key]) => setsRetention(policy, key))
      return { policy, limits: Object.fromEntries(limits), matches }
    })
}

function limitsFor(host: Host, stream: string, matchers: readonly Matcher[]): Table {
  const [first, ...others] = matchers.filter(({ matches }) => matches.has(stream))
  if (first === undefined) return {}
  const { name, priority, pattern } = first.policy
  const tied = others.find(
    ({ policy, limits }) => policy.priority === priority && !isDeepStrictEqual(limits, first.limits),
  )
  if (!host.expression(pattern).isUsable) {
    host.omit('queue', stream, `it gets no retention from policies, since the pattern of '${name}' cannot be evaluated`)
  } else if (tied !== undefined) {
    host.omit(
      'queue',
      stream,
      `it gets the retention of neither '${name}' nor '${tied.policy.name}': they have the same priority`,
    )
  }
  return tied === undefined ? first.limits : {}
}
