/**
 * A scenario is what one connection does. Its names begin with `~`, which each run replaces with a prefix of its own,
 * so that no two channels share a queue or an exchange.
 */
import { inspect } from 'node:util'
import type { Method, Properties } from '../../node/adapters/amqp/codec/types.ts'

export const VIRTUAL_HOSTS = ['/', 'tenant'] as const

export interface Scenario {
  readonly virtualHost: string
  readonly scripts: readonly Script[]
  readonly ending: Ending
}

/** What one channel does. */
export interface Script {
  readonly steps: readonly Step[]
  /** `loop`: dead letters return to the queue that they came from. */
  readonly deadLetters: 'none' | 'forward' | 'loop'
  /** The connection may end while deliveries are on their way. That decides nothing but their `redelivered` flags. */
  readonly endsEarly: boolean
}

export type Step = Send | Settle | { readonly kind: 'reopen' }

export interface Send {
  readonly kind: 'send'
  readonly method: Method
  readonly message?: Message
}

export interface Message {
  /** Unique in the script. The body begins with it. */
  readonly id: number
  readonly bytes: number
  readonly properties: Properties
}

/** Delivery tags depend on timing, so a step names deliveries by position. */
export interface Settle {
  readonly kind: 'settle'
  readonly name: 'basic.ack' | 'basic.nack' | 'basic.reject'
  readonly requeue: boolean
  /** `up-to` and `all` set `multiple`. `settled` is an error: the delivery is settled already. */
  readonly which: 'one' | 'up-to' | 'all' | 'settled'
  /** Modulo the number of candidates. */
  readonly position: number
}

/**
 * | Kind | The client |
 * |---|---|
 * | `close` | sends `connection.close` |
 * | `close-channels` | closes each channel first |
 * | `half-close` | closes its side of the socket, in the middle of a publish |
 * | `drop`, `reset` | closes the socket without reading, or resets it |
 * | `error` | sends a method that makes the broker close the connection |
 */
export type Ending =
  | { readonly kind: 'close' | 'close-channels' | 'half-close' | 'drop' | 'reset' }
  | { readonly kind: 'error'; readonly methods: readonly Method[] }

export function isOrderly({ kind }: Ending): boolean {
  return kind === 'close' || kind === 'close-channels'
}

export function isMethod<N extends Method['name']>(
  step: Step,
  ...names: N[]
): step is Send & { readonly method: Extract<Method, { name: N }> } {
  return step.kind === 'send' && (names as string[]).includes(step.method.name)
}

/** Formats a value on one line. Keys are sorted, since the order of a table has no meaning. */
export function show(value: unknown): string {
  return inspect(value, { depth: null, breakLength: Number.POSITIVE_INFINITY, compact: true, sorted: true })
}

/** One line for a step, without the fields that are false or empty. */
export function showStep(step: Step): string {
  if (step.kind === 'reopen') return 'channel.close, channel.open'
  const { name, ...fields } = step.kind === 'send' ? { ...step.method, ...step.message } : { ...step, kind: false }
  const given = Object.entries(fields).filter(([, value]) => value !== false && show(value) !== '{}')
  return `${name} ${given.map(([field, value]) => `${field}=${show(value)}`).join(' ')}`
}
