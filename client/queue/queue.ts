/** A queue by its name: commands, messages and figures. The object holds nothing. */

import { MeshError } from '../../wire/errors.ts'
import type { ControlCommand } from '../../wire/frames/control.ts'
import type { DeathReason } from '../../wire/frames/deliver.ts'
import type { Query, QueueConsumer, HeldMessage as Row } from '../../wire/frames/session.ts'
import { limits } from '../../wire/limits.ts'
import { FIRST_MACHINE_VERSION } from '../../wire/machine-version.ts'
import type { ExchangeSource } from '../../wire/model/exchange.ts'
import { checkOldPattern, checkPattern, checkQueueName } from '../../wire/model/name-checks.ts'
import {
  type FixedSettings,
  type QueueSettingName,
  type QueueSettings,
  queueSettings,
  type SettingChanges,
} from '../../wire/model/queue-settings.ts'
import { aborted, type CallOptions, signalOf } from '../base/abort.ts'
import { throwWithCaller } from '../base/caller-stack.ts'
import { integer, refuseUnknown, type Settings } from '../base/options.ts'
import type { ReceiveOptions } from '../consume/receive.ts'
import { fitted } from '../message/lazy-content.ts'
import type { Body, Message } from '../message/message.ts'
import type { StandardSchema } from '../message/schema.ts'
import type { PubAck, Result } from '../publish/pending-items.ts'
import type { PublishOptions } from '../publish/publish-options.ts'
import { askNewer } from '../request/optional-query.ts'
import { closedError, type Session } from '../session.ts'
import { HandlerSubscription } from '../subscribe/handler-subscription.ts'
import { IterableSubscription } from '../subscribe/iterable-subscription.ts'
import { type ConsumeOptions, readConsumeOptions } from '../subscribe/subscribe-options.ts'
import type { Handler, MessageIterator, Subscription } from '../subscribe/subscription.ts'
import { type HeldMessage, heldMessage, type InFlightOptions, readInFlightOptions } from './in-flight.ts'
import { type IncomingStored, type PeekOptions, readPeekOptions, Stored, type StoredMessage } from './peek.ts'
import { type MoveOptions, move, type RedriveOptions, redrive } from './redrive.ts'
import { checkSetting, withDifferences } from './settings-diff.ts'

/** The figures of a queue at one moment. Beside these it has the settings of the queue that are set. */
export interface QueueFigures {
  readonly queue: string
  readonly durable: boolean
  readonly exclusive: boolean
  /** Messages that wait for a consumer. */
  readonly ready: number
  /** Messages that consumers hold. */
  readonly unsettled: number
  /** Messages whose delay has not passed yet. */
  readonly delayed: number
  readonly consumers: number
  /** True: an operator has paused the queue. Undefined if the node is of release dd7a707. */
  readonly paused?: boolean
  /** When a pause ends by itself, milliseconds since 1970. */
  readonly resumesAtMs?: number
  readonly [figure: string]: unknown
}

export interface QueueStats extends QueueFigures {
  /** The patterns that the queue is bound to. */
  readonly bindings: readonly string[]
  /** The bindings by which exchanges pass messages on to the queue. Undefined: none. */
  readonly boundTo?: readonly ExchangeSource[]
}

/** The settings of a queue. */
export interface QueueOptions extends QueueSettings {}

/** The same settings for `declare`, which also takes null. Null takes a setting back, so that its default applies again. */
export type QueueChanges = FixedSettings & SettingChanges

export interface StatsOptions {
  /**
   * A majority confirms the figures first, so they include everything that was acknowledged before the call. Default:
   * the figures that this node knows.
   */
  readonly consistent?: boolean
  /** Ends the waiting. */
  readonly signal?: AbortSignal
}

export interface PauseOptions {
  /** The queue resumes by itself after this time, up to a year. Default: it waits for `resume`. */
  readonly forMs?: number
  /** Ends the waiting. */
  readonly signal?: AbortSignal
}

/** How many messages `purge` has deleted. */
export interface Purged {
  /** Messages that waited for a consumer. */
  readonly ready: number
  /** Messages whose delay had not passed. */
  readonly delayed: number
}

/** Dead letters in a queue that came from one queue for one reason. */
export interface DeadLetterCount {
  readonly queue: string
  readonly reason: DeathReason
  readonly messages: number
}

/** The most consumers that a node tells at once. */
const CONSUMERS_MAX = 1_000

/** The machine versions that brought these calls. */
const CONFIGURE_VERSION = 4
const OPERATE_VERSION = 4
const DEAD_LETTERS_VERSION = 4

export const STATS_OPTIONS: readonly (keyof StatsOptions)[] = ['consistent', 'signal']

/**
 * A queue by its name. `declare`, `bind`, `unbind` and `delete` are idempotent: a call that finds its work done
 * resolves. If one of them fails and nobody awaits it, the logger gets the error.
 *
 * Its consumers get a `T`. Publishers give a `Given`, which is another type only if the schema changes values.
 */
export class Queue<T = Body, Given = T> {
  readonly name: string
  readonly #schema: StandardSchema<T, Given> | undefined
  readonly #session: Session
  readonly #settings: Settings

  constructor(name: string, schema: StandardSchema<T, Given> | undefined, session: Session, settings: Settings) {
    this.name = name
    this.#schema = schema
    this.#session = session
    this.#settings = settings
  }

  /**
   * Creates the queue, or changes the settings that are named. Settings that are not named stay as they are. `durable`
   * and `exclusive` cannot change: another value rejects with Precondition and says which one differs. Rejects with
   * Unsupported at the deadline if nodes of an older release keep the cluster from using a setting.
   */
  declare(settings?: QueueChanges, options?: CallOptions): Promise<void> {
    return this.#session.mayFloat('declare', this.#declare(settings ?? {}, signalOf(options)))
  }

  /**
   * Puts a message into this queue alone. Otherwise it is the same as `publish`. Rejects with NotFound if there is no
   * such queue. The consumer's `message.topic` is the name of the queue. Rejects with Unsupported at the deadline if
   * nodes of an older release keep the cluster from this.
   */
  send(body: Given, options?: PublishOptions): Promise<PubAck> {
    if (this.#session.phase === 'closing') return Promise.reject(closedError())
    return this.#session.publisher.publish('send', this.name, body, options, this.#schema)
  }

  /**
   * Takes the messages of this queue, whatever their topics are, and binds the queue to nothing. With a handler:
   * resolves when messages may come. Without a handler: returns an iterator of messages. Rejects with NotFound if there
   * is no such queue. Everything else is as in `subscribe`.
   */
  consume(handler: Handler<T>, options?: ConsumeOptions): Promise<Subscription>
  consume(options?: ConsumeOptions): MessageIterator<T>
  consume(
    first?: Handler<T> | ConsumeOptions,
    options: ConsumeOptions = {},
  ): Promise<Subscription> | MessageIterator<T> {
    if (typeof first === 'function') {
      return this.#session.mayFloat('consume', this.#consume(first as Handler, options), true)
    }
    this.#session.checkOpen()
    if (typeof options === 'function') throw new MeshError('Validation', 'consume takes the handler before the options')
    const settings = readConsumeOptions(this.name, this.#schema, first ?? {})
    return new IterableSubscription(settings, this.#session.claimHost()) as MessageIterator<Body>
  }

  /** Rejects with NotFound if there is no such queue. */
  bind(pattern: string): Promise<void>
  bind(pattern: string, options: CallOptions): Promise<void>
  bind(pattern: string, options?: CallOptions): Promise<void> {
    return this.#session.mayFloat('bind', this.#bind(pattern, signalOf(options)))
  }

  /** Also resolves if there is no such binding, or no such queue. */
  unbind(pattern: string): Promise<void>
  unbind(pattern: string, options: CallOptions): Promise<void>
  unbind(pattern: string, options?: CallOptions): Promise<void> {
    return this.#session.mayFloat('unbind', this.#unbind(pattern, signalOf(options)))
  }

  /** Deletes the queue with its messages, and cancels its consumers. Also resolves if there is no such queue. */
  delete(): Promise<void>
  delete(options: CallOptions): Promise<void>
  delete(options?: CallOptions): Promise<void> {
    const signal = signalOf(options)
    if (!signal?.aborted) this.#session.ownBindings.forget(this.name)
    const deleting = this.#command({ type: 'deleteQueue', queue: this.name }, signal)
    return this.#session.mayFloat('delete', unlessAbsent(deleting))
  }

  /**
   * Deletes the messages that wait in the queue, and those whose delay has not passed. Messages that consumers hold stay.
   * Resolves with the numbers of deleted messages. Rejects with NotFound if there is no such queue, and with Unsupported
   * at the deadline if nodes of an older release keep the cluster from this.
   */
  async purge(options?: CallOptions): Promise<Purged> {
    const command = { type: 'purgeQueue', queue: this.name } as const
    return (await this.#operate("'purge' of queues", command, signalOf(options))) as unknown as Purged
  }

  /**
   * Stops the queue from handing out messages, for `forMs` or until `resume`. Consumers keep the messages that they hold,
   * and the queue still takes new ones. A queue that is paused already gets the new time. Rejects like `purge`.
   */
  async pause(options?: PauseOptions): Promise<void> {
    refuseUnknown('pause', options, ['forMs', 'signal'])
    const { forMs, signal } = options ?? {}
    const time = forMs === undefined ? {} : { forMs: integer('forMs', forMs, 1, limits.ageMsMax) }
    await this.#operate("'pause' of queues", { type: 'pauseQueue', queue: this.name, ...time }, signal)
  }

  /** Ends a pause. Also resolves if the queue is not paused. Rejects like `purge`. */
  async resume(options?: CallOptions): Promise<void> {
    await this.#operate("'resume' of queues", { type: 'resumeQueue', queue: this.name }, signalOf(options))
  }

  /**
   * Takes up to `max` messages, or waits up to `waitMs` for the first one. This client holds each message until it is
   * settled. An empty result means that the queue had no message to give at some moment of the call; the replicated log
   * decides this. Rejects with NotFound if there is no such queue. After any other rejection, messages that the call
   * may have taken come again. A message that does not fit the schema is handed out too, and reading its `body` throws
   * the error.
   */
  receive<Received = T>(options: ReceiveOptions = {}): Promise<Message<Received>[]> {
    const receiving = this.#session.receives.receive(this.name, this.#schema, options)
    return receiving.catch(throwWithCaller) as Promise<Message<Received>[]>
  }

  /** Rejects with NotFound if there is no such queue. */
  async stats(options?: StatsOptions): Promise<QueueStats> {
    refuseUnknown('stats', options, STATS_OPTIONS)
    checkQueueName(this.name)
    const consistent = options?.consistent ?? false
    const { requests } = this.#session
    return (await requests.query('queue', { name: this.name, consistent }, { signal: options?.signal })) as QueueStats
  }

  /**
   * Shows the first messages that wait in the queue, and leaves them there. They include everything that was confirmed
   * before the call. The result may be shorter than `max`, since a node sends about 1 MiB at once. Rejects with NotFound
   * if there is no such queue, and with Unsupported at the deadline if nodes of an older release keep the cluster from
   * this.
   */
  async peek(options?: PeekOptions): Promise<StoredMessage<T>[]> {
    const { signal, ...query } = readPeekOptions(options)
    const rows = (await this.#ask('peek', "'peek'", query, signal)) as readonly IncomingStored[]
    const { idPrefix } = this.#session.settles
    const messages = rows.map((row) => new Stored(row, idPrefix))
    return (await fitted(messages, this.#schema)) as StoredMessage<Body>[]
  }

  /**
   * Tells which consumers hold messages of the queue, since when and until when. Those that are held for longest come
   * first. Rejects like `peek`.
   */
  async inFlight(options?: InFlightOptions): Promise<HeldMessage[]> {
    const { max, signal } = readInFlightOptions(options)
    const rows = (await this.#ask('inFlight', "'inFlight'", { max }, signal)) as readonly Row[]
    const { idPrefix } = this.#session.settles
    return rows.map((row) => heldMessage(row, idPrefix))
  }

  /** Lists the consumers of the queue, up to 1,000. Rejects with NotFound if there is no such queue. */
  async consumers(options?: CallOptions): Promise<QueueConsumer[]> {
    checkQueueName(this.name)
    const query = { name: this.name, max: CONSUMERS_MAX }
    return (await askNewer(this.#session.requests, 'consumers', query, signalOf(options))) as QueueConsumer[]
  }

  /**
   * How many dead letters wait in the queue, by the queue that they came from and by reason. Rejects like `peek`.
   */
  async deadLetterCounts(options?: CallOptions): Promise<DeadLetterCount[]> {
    return (await this.#ask('deadLetters', 'dead letters', {}, signalOf(options))) as DeadLetterCount[]
  }

  /**
   * Moves the dead letters that wait in this queue now back to the queues that they came from, or to the queue `to`.
   * Resolves with the number of moved messages when all are moved. Dead letters whose queue is gone stay.
   *
   * The cluster does the work, so it goes on when this client loses its connection or is closed. To end it, abort the
   * `signal`: the messages that are moved by then stay where they are. Rejects with NotFound if there is no such queue,
   * and with Unsupported at the deadline if nodes of an older release keep the cluster from this.
   */
  redrive(options?: RedriveOptions): Promise<number> {
    return redrive(this.name, options, this.#session, this.#settings.publishTimeoutMs)
  }

  /**
   * Moves the messages that wait in this queue now to the end of another one, in their order. Delayed messages and those
   * that consumers hold stay. In the other queue the messages begin anew: their attempts count from 0, and only the
   * `ttlMs` of that queue applies. The rest is as in `redrive`.
   */
  move(options: MoveOptions): Promise<number> {
    return move(this.name, options, this.#session, this.#settings.publishTimeoutMs)
  }

  async #consume(handler: Handler, options: ConsumeOptions): Promise<Subscription> {
    this.#session.checkOpen()
    const settings = readConsumeOptions(this.name, this.#schema, options)
    return HandlerSubscription.start(settings, handler, this.#session.claimHost())
  }

  async #declare(options: QueueChanges, signal: AbortSignal | undefined): Promise<void> {
    refuseUnknown('declare', options, Object.keys(queueSettings))
    const given = Object.entries(options).filter(([, value]) => value !== undefined)
    const settings: QueueChanges = Object.fromEntries(given)
    const version = Math.max(0, ...given.map(([name]) => queueSettings[name as QueueSettingName].machineVersion))
    const { machineVersion } = this.#session
    if (version > FIRST_MACHINE_VERSION || machineVersion.isInForce(CONFIGURE_VERSION)) {
      return this.#configure(settings, Math.max(version, CONFIGURE_VERSION), signal)
    }
    // Release dd7a707 compares the settings that are not named too, with their defaults.
    try {
      await this.#command({ type: 'declareQueue', queue: this.name, ...settings }, signal)
    } catch (error) {
      if (!(error instanceof MeshError) || error.code !== 'Precondition') throw error
      throw await withDifferences(error, this.name, settings, () => {
        return this.stats({ consistent: true, ...(signal === undefined ? {} : { signal }) })
      })
    }
  }

  async #configure(settings: QueueChanges, version: number, signal: AbortSignal | undefined): Promise<void> {
    checkQueueName(this.name)
    for (const [name, value] of Object.entries(settings)) checkSetting(name, value)
    const names = Object.keys(settings).join("', '")
    const { machineVersion } = this.#session
    const { publishTimeoutMs } = this.#settings
    const leftMs = machineVersion.isInForce(version)
      ? publishTimeoutMs
      : await machineVersion.until(version, `declaration with '${names}'`, publishTimeoutMs, signal)
    await this.#command({ type: 'configureQueue', queue: this.name, settings }, signal, leftMs)
  }

  /** Asks for something that only newer clusters can tell. */
  async #ask(
    what: 'peek' | 'inFlight' | 'deadLetters',
    feature: string,
    fields: Omit<Query, 'id' | 'what'>,
    signal: AbortSignal | undefined,
  ): Promise<unknown> {
    checkQueueName(this.name)
    const { machineVersion, requests } = this.#session
    await machineVersion.until(DEAD_LETTERS_VERSION, feature, this.#settings.publishTimeoutMs, signal)
    return await requests.query(what, { ...fields, name: this.name, consistent: true }, { signal })
  }

  /** Sends a command that only newer clusters know. */
  async #operate(feature: string, command: ControlCommand, signal: AbortSignal | undefined): Promise<Result> {
    checkQueueName(this.name)
    const { publishTimeoutMs } = this.#settings
    const leftMs = await this.#session.machineVersion.until(OPERATE_VERSION, feature, publishTimeoutMs, signal)
    return await this.#command(command, signal, leftMs)
  }

  async #bind(pattern: string, signal: AbortSignal | undefined): Promise<void> {
    checkPattern(pattern)
    if (signal?.aborted) throw aborted(signal, 'not-applied')
    // Messages may arrive through the binding before its outcome does.
    this.#session.ownBindings.add(this.name, pattern)
    await this.#command({ type: 'bind', queue: this.name, pattern }, signal)
  }

  async #unbind(pattern: string, signal: AbortSignal | undefined): Promise<void> {
    checkOldPattern(pattern)
    await unlessAbsent(this.#command({ type: 'unbind', queue: this.name, pattern }, signal))
    this.#session.ownBindings.remove(this.name, pattern)
  }

  async #command(
    command: ControlCommand,
    signal: AbortSignal | undefined,
    timeoutMs = this.#settings.publishTimeoutMs,
  ): Promise<Result> {
    checkQueueName(this.name)
    return await this.#session.publisher.command(command, timeoutMs, undefined, signal)
  }
}

/** Ignores NotFound. The caller wants a queue, or something that belongs to it, to be gone, and it is gone. */
async function unlessAbsent(command: Promise<unknown>): Promise<void> {
  try {
    await command
  } catch (error) {
    if (!(error instanceof MeshError) || error.code !== 'NotFound') throw error
  }
}
