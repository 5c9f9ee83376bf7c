/** The values that settings can have in the reference model, and the backoff that follows from `retry`. */
import type { QueueSettings, RetryRule } from '../../../wire/model/queue-settings.ts'
import { exchangeNameProblem, isRoutingKey, queueNameProblem, topicProblem } from './names.ts'

type Check = (value: unknown) => boolean

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const YEAR_MS = 366 * DAY_MS
const DECADE_MS = 3653 * DAY_MS

function integer(min: number, max: number): Check {
  return (value) => typeof value === 'number' && value % 1 === 0 && value >= min && value <= max
}

function oneOf(...values: readonly unknown[]): Check {
  return (value) => values.includes(value)
}

function name(problemOf: (text: string) => string | undefined): Check {
  return (value) => typeof value === 'string' && problemOf(value) === undefined
}

function either(...checks: readonly Check[]): Check {
  return (value) => checks.some((check) => check(value))
}

function isMap(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** A map with no other fields than these, and at least the `required` ones. */
function map(fields: Readonly<Record<string, Check>>, ...required: readonly string[]): Check {
  return (value) => {
    if (!isMap(value) || !required.every((field) => field in value)) return false
    return Object.entries(value).every(([field, given]) => fields[field]?.(given) === true)
  }
}

const isBoolean = oneOf(true, false)
const isText: Check = (value) => typeof value === 'string'
const isKey: Check = (value) => typeof value === 'string' && isRoutingKey(value)
const isRate = map({ count: integer(1, 1_000_000), perMs: integer(1, DAY_MS) }, 'count', 'perMs')
const perKey = { concurrency: integer(1, 1000), rate: isRate }
const isPlain = either(isText, isBoolean, Number.isSafeInteger)
const isPlainMap: Check = (value) => isMap(value) && Object.values(value).every(isPlain)
const isOpaque: Check = (value) => isPlainMap(value) && JSON.stringify(value).length <= 1000
const isProtocolMap: Check = (value) => isPlainMap(value) && Buffer.byteLength(JSON.stringify(value)) <= 32_000
const isTag: Check = (value) => typeof value === 'string' && /^[a-z\d]+$/.test(value) && value.length < 32

const checks: Readonly<Record<keyof QueueSettings, Check>> = {
  durable: isBoolean,
  exclusive: isBoolean,
  visibilityTimeoutMs: integer(1, DAY_MS),
  maxAttempts: integer(1, 10_000),
  retry: map({ initialMs: integer(0, DAY_MS), factor: integer(1, 100), maxMs: integer(1, DAY_MS) }),
  deadLetter: either(
    oneOf(false),
    name(queueNameProblem),
    map({ exchange: either(oneOf(''), name(exchangeNameProblem)), key: isKey }, 'exchange'),
    map({ topic: name(topicProblem) }, 'topic'),
    map({ drop: oneOf(true) }, 'drop'),
  ),
  ttlMs: integer(0, DECADE_MS),
  deleteExpired: isBoolean,
  maxLength: integer(0, 20_000_000),
  maxBytes: integer(0, 20_000_000 * 2 ** 20),
  overflow: oneOf('reject', 'drop-oldest', 'reject-dead-letter'),
  perKey: either(map(perKey, 'concurrency'), map(perKey, 'rate')),
  rate: isRate,
  singleActive: isBoolean,
  maxPriority: integer(0, 255),
  expiresMs: integer(1, DECADE_MS),
  results: map({ ttlMs: integer(1, DECADE_MS), max: integer(1, 500_000) }, 'ttlMs'),
  amqp: isOpaque,
  protocol: map({ name: isTag, values: isProtocolMap }, 'name', 'values'),
}

/** The settings that are given when a queue is created, and never change. */
export const FIXED_SETTINGS: readonly string[] = ['durable', 'exclusive', 'maxPriority', 'amqp']

/** Whether all are settings with values that they can have. Null takes a setting back, unless it is fixed. */
export function areSettings(changes: object, machineVersion: number): boolean {
  return Object.entries(changes).every(([setting, value]) => {
    if (!Object.hasOwn(checks, setting)) return false
    if (machineVersion < 5 && ['protocol', 'results', 'deleteExpired'].includes(setting)) return false
    if (machineVersion < 5 && ['ttlMs', 'expiresMs'].includes(setting) && value > YEAR_MS) return false
    return value === null ? !FIXED_SETTINGS.includes(setting) : checks[setting as keyof QueueSettings](value)
  })
}

/**
 * The backoff after a failure: half of the exponential backoff, and a jitter of up to the other half. The jitter is a
 * hash of the message's position and its failures, which replicas must agree on.
 */
export function backoffMs(rule: RetryRule | undefined, failures: number, index: number, position: number): number {
  const { initialMs = 1000, factor = 2, maxMs = HOUR_MS } = rule ?? {}
  const longestMs = Math.min(maxMs, initialMs * factor ** (failures - 1))
  let hash = 2_166_136_261n
  for (const value of [index, position, failures]) {
    hash = BigInt.asUintN(32, (hash ^ BigInt(value)) * 16_777_619n)
    hash ^= hash >> 15n
  }
  return Math.ceil(longestMs / 2) + (Number(hash) % (Math.floor(longestMs / 2) + 1))
}
