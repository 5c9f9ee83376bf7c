/** Normalizes definitions for a comparison: one row for each object, binding and trust rule, with flat fields. */

import type { ControlCommand } from '../../../wire/frames/control.ts'
import { isObject } from '../../../wire/guards.ts'
import { NO_HEADERS } from '../../../wire/message/header-text.ts'
import { builtInExchanges, type ExchangeSource, TOPICS_EXCHANGE } from '../../../wire/model/exchange.ts'
import { patternProblem } from '../../../wire/model/names.ts'
import { listedPolicyOf } from '../../../wire/model/policies/policy.ts'
import { RETENTION_LIMITS, type RetentionLimits } from '../../../wire/model/stream.ts'
import { prefixOf, ROOT_HOST } from '../../../wire/model/virtual-host.ts'
import { deeplyDefined, defined } from '../../base/options.ts'
import type { DefinitionKind, Definitions } from './definitions.ts'

/** Values by path, such as `settings.ttlMs`. Null stands for an unset field. An absent one is not mentioned. */
export type Fields = Readonly<Record<string, unknown>>

export interface Row {
  readonly kind: DefinitionKind
  readonly name: string
  readonly fields: Fields
  /** What identifies the row among those of its kind, if its name does not. */
  readonly id?: unknown
  /** The item of the definitions that the row stands for. */
  readonly item?: object
  /** For a binding or trust rule: the keys of the objects that may own it. The first one that exists does. */
  readonly owners?: readonly string[]
  /** Absent if pruning never removes the row. */
  readonly removal?: ControlCommand
}

export function keyOf({ kind, name, id = name }: Pick<Row, 'kind' | 'name' | 'id'>): string {
  return JSON.stringify([kind, id])
}

/** `context` has both sides of the comparison, which together decide what an exchange's name stands for. */
export function* rowsOf(definitions: Definitions, context: readonly Definitions[]): Generator<Row> {
  const { queues = [], streams = [], exchanges = [], settings = [], policies = [], schedules = [] } = definitions
  const { limits = {}, residentPrefixes, virtualHosts = [], virtualHostMetadata = [], users = [] } = definitions
  for (const [name, value] of Object.entries(defined(limits))) yield { kind: 'limit', name, fields: { value } }
  for (const name of definitions.protected ?? []) yield { kind: 'protection', name, fields: {} }
  if (residentPrefixes)
    yield { kind: 'limit', name: 'residentPrefixes', fields: { value: [...residentPrefixes].sort() } }
  for (const name of new Set([...virtualHosts, ...virtualHostMetadata.map(({ name }) => name)])) {
    const { name: _, ...fields } = Object.assign(
      {},
      ...virtualHostMetadata.filter((each) => each.name === name).map(defined),
    )
    if (name !== ROOT_HOST || Object.keys(fields).length > 0) yield { kind: 'virtual host', name, fields }
  }
  const prefixes = ['', ...context.flatMap(({ virtualHosts = [] }) => virtualHosts.map((name) => `${prefixOf(name)}.`))]
  const builtIn = new Set(prefixes.flatMap((prefix) => Object.keys(builtInExchanges).map((name) => prefix + name)))
  for (const item of exchanges) {
    const { exchange: name, boundTo, suspended, durable = true, autoDelete = false, internal = false, ...rest } = item
    const { alternate = null, hashHeader = null, delayed = false } = item
    const fields = defined({ ...rest, durable, autoDelete, internal, alternate, hashHeader, delayed })
    const removal = { type: 'deleteExchange', exchange: name, ifUnused: true } as const
    if (!builtIn.has(name)) yield { kind: 'exchange', name, item, fields, removal }
  }
  for (const item of streams) {
    const { stream: name, retention, bindings, boundTo, protocol, ...rest } = item
    const fields = defined({
      ...rest,
      retention: retention === 'latest' ? retention : null,
      ...flat(
        'retention',
        Object.fromEntries(RETENTION_LIMITS.map((each) => [each, (retention as RetentionLimits)[each] ?? null])),
      ),
      keys: retention === 'latest' || item.maxKeys !== undefined || item.keys,
    })
    yield { kind: 'stream', name, item, fields, removal: { type: 'deleteStream', stream: name, strict: true } }
  }
  for (const item of queues) {
    const { queue: name, group } = item
    const { durable = item.durable, exclusive, ...declared }: Fields = item.settings ?? {}
    const fields = {
      ...defined({ durable, 'settings.exclusive': exclusive || undefined }),
      ...flat('settings', declared),
      ...flat('group', group && { ...group, match: asSet(group.match) }),
    }
    yield { kind: 'queue', name, item, fields, removal: { type: 'deleteQueue', queue: name, strict: true } }
  }
  yield* bindingRows(definitions, context)
  for (const item of settings) {
    const removal = { type: 'overrideSettings', queues: item.queues, settings: null } as const
    yield { kind: 'override', name: item.queues, item, fields: flat('settings', item.settings), removal }
  }
  for (const item of policies) {
    const { policy, virtualHost, operator, ...fields } = listedPolicyOf(item)
    const name = virtualHost === ROOT_HOST ? policy : `${prefixOf(virtualHost)}.${policy}`
    const removal = { type: 'removePolicy', policy, virtualHost, operator } as const
    yield { kind: operator ? 'operator policy' : 'policy', name, id: [virtualHost, policy], item, fields, removal }
  }
  for (const item of schedules) {
    const { schedule: name, cron = null, everyMs = null, topic = null, queue = null, message, owner } = item
    const { timeZone = 'UTC', missed = 'last', priority = null, ttlMs = null, paused } = item
    const fields = defined({ cron, timeZone, everyMs, topic, queue, message, missed, priority, ttlMs, owner, paused })
    yield { kind: 'schedule', name, item, fields, removal: { type: 'removeSchedule', schedule: name } }
  }
  for (const item of users) {
    const { user: name, password, scram = null, trust = [] } = item
    const permission = (value: unknown) => (Array.isArray(value) ? asSet(value) : value || null)
    const fields = {
      // A password that comes without SCRAM verifiers removes them.
      ...(password !== undefined && { password: password || null, scram }),
      ...flat('tokens', item.tokens),
      ...flat('accessKeys', item.accessKeys),
      ...flat('rights', item.rights, permission),
      ...flat('denied', item.denied, permission),
      ...flat('quotas', item.quotas),
      ...flat('metadata', item.metadata),
    }
    yield { kind: 'user', name, item, fields, removal: { type: 'removeUser', user: name } }
    for (const rule of trust) {
      const removal = { type: 'setUser', user: name, trust: { [rule]: null } } as const
      yield {
        kind: 'trust rule',
        name,
        id: [name, rule],
        fields: { rule },
        owners: [keyOf({ kind: 'user', name })],
        removal,
      }
    }
  }
}

/** A binding has one row however it is written: as a pattern or from `amq.topic`, and as active or suspended. */
function* bindingRows({ queues = [], streams = [], exchanges = [] }: Definitions, context: readonly Definitions[]) {
  const ofAdapters = new Set(
    context.flatMap((each) => each.exchanges ?? []).flatMap((each) => (each.protocol ? each.exchange : [])),
  )
  const rowOf = (name: string, source: ExchangeSource, isToExchange = false): Row => {
    const { exchange, key, arguments: values = NO_HEADERS } = source
    const isPattern = !isToExchange && exchange === TOPICS_EXCHANGE && values === NO_HEADERS && !patternProblem(key)
    const kinds = isToExchange ? (['exchange'] as const) : (['queue', 'stream'] as const)
    return {
      kind: isToExchange ? 'exchange binding' : 'binding',
      name,
      // On an adapter's exchange, a binding replaces the one that differs only in its arguments.
      id: [name, exchange, key, ofAdapters.has(exchange) ? '' : values],
      fields: isPattern ? { pattern: key } : { exchange, key, arguments: values === NO_HEADERS ? null : values },
      owners: [
        ...kinds.map((kind) => keyOf({ kind, name })),
        ...(isToExchange ? [] : [keyOf({ kind: 'exchange', name: exchange })]),
      ],
      removal: {
        type: 'unbindExchange',
        exchange,
        key,
        arguments: values,
        [isToExchange ? 'toExchange' : 'queue']: name,
      },
    }
  }
  for (const { exchange, boundTo = [], suspended = [] } of exchanges) {
    for (const source of boundTo) yield rowOf(exchange, source, true)
    for (const { queue, ...condition } of suspended) yield rowOf(queue!, { exchange, ...condition })
  }
  for (const each of [...streams, ...queues]) {
    const name = 'queue' in each ? each.queue : each.stream
    for (const key of each.bindings ?? []) yield rowOf(name, { exchange: TOPICS_EXCHANGE, key })
    for (const source of each.boundTo ?? []) yield rowOf(name, source)
  }
}

function flat(parent: string, values: object = {}, normalize = deeplyDefined<unknown>): Fields {
  return Object.fromEntries(
    Object.entries(defined(values)).map(([name, value]) => [`${parent}.${name}`, normalize(value)]),
  )
}

/** Normalizes a list whose order means nothing. An empty one counts as unset. */
function asSet(list: readonly string[] | undefined): string[] | null | undefined {
  return list && (list.length === 0 ? null : [...new Set(list)].sort())
}

/** Compares JSON values, whatever the order of their objects' keys. */
export function isSame(a: unknown, b: unknown): boolean {
  const sorted = (_: string, value: unknown) =>
    isObject(value) ? Object.fromEntries(Object.entries(value).sort(([x], [y]) => (x < y ? -1 : 1))) : value
  return a === b || JSON.stringify(a, sorted) === JSON.stringify(b, sorted)
}
