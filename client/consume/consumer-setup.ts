/**
 * Creates the resources that a subscription needs in the cluster: a queue, a consumer and a binding. They are created
 * when the subscription starts, and again after each lost session. A failed step leaves no orphaned consumer.
 *
 * All commands are sent in the event-loop turn of the call, so that messages which the client publishes afterwards find
 * the binding. The consumer is created before the binding. From then on the cluster reports the deletion of the queue,
 * so another queue of the same name cannot replace it unnoticed.
 */

import { nanoid } from 'nanoid'
import { MeshError } from '../../wire/errors.ts'
import type { ControlCommand } from '../../wire/frames/control.ts'
import type { GroupStats } from '../../wire/model/stream.ts'
import type { OnResult } from '../publish/pending-items.ts'
import type { SessionContext } from '../publish/session-context.ts'
import type { Consumer } from './consumer.ts'
import type { OwnBindings } from './own-bindings.ts'
import { SessionResource } from './session-resource.ts'
import type { SettleSender } from './settle-sender.ts'

export interface SetupSettings {
  readonly pattern: string
  /** Whether the setup declares and binds the queue. If false, the queue must exist, and gets no binding. */
  readonly binds: boolean
  /** The name of the queue to consume. Undefined for a queue that is private to this session. */
  readonly queue: string | undefined
  /** Called after each later setup of a queue that does not outlast its session. */
  readonly onMissed?: (() => unknown) | undefined
}

export interface ConsumerContext extends SessionContext {
  readonly settles: SettleSender
  readonly ownBindings: OwnBindings
  /** Registers the consumer with the session under its current number, so that it gets its deliveries. */
  register(consumer: Consumer): void
  unregister(consumer: Consumer): void
  queueInfo(queue: string): Promise<QueueInfo>
}

export interface QueueInfo {
  readonly durable: boolean
  readonly exclusive: boolean
  readonly ready: number
  readonly group?: GroupStats
  readonly consumers: number
  readonly bindings: readonly string[]
}

/** How often a subscription's setup is attempted if its queue keeps being deleted between the setup's commands. */
const ATTEMPTS_MAX = 5

export class ConsumerSetup {
  readonly #settings: SetupSettings
  readonly #context: ConsumerContext
  readonly #consumer: Consumer
  readonly #resource: SessionResource
  #queue: string
  /**
   * The settings with which the subscription declares its queue. Undefined if the queue must exist already, or if
   * someone else has declared it and its settings were not fetched yet.
   */
  #declaration: Partial<Pick<QueueInfo, 'durable' | 'exclusive'>> | undefined
  #isCreated = false
  /** True once the first setup has succeeded. */
  #wasCreated = false
  /**
   * The caller's abort signal, which applies to the commands of the first setup. It is undefined afterwards, since a
   * later abort closes the subscription instead.
   */
  #signal: AbortSignal | undefined

  /** `onFailure` is called if the queue, consumer or binding cannot be created again after a lost session. */
  constructor(
    settings: SetupSettings,
    consumer: Consumer,
    context: ConsumerContext,
    onFailure: (error: MeshError) => void,
  ) {
    this.#settings = settings
    this.#consumer = consumer
    this.#context = context
    this.#resource = new SessionResource(context.clock, () => this.#createOnce(), onFailure)
    this.#queue = settings.queue ?? ''
    if (settings.queue === undefined) this.#declaration = { durable: false, exclusive: true }
    else if (settings.binds) this.#declaration = {}
  }

  /** Resolves when the queue is bound and the consumer exists. Rejects with the cluster's error, or at the deadline. */
  async create(signal: AbortSignal | undefined): Promise<void> {
    this.#signal = signal
    try {
      await this.#resource.create()
    } finally {
      this.#signal = undefined
    }
  }

  sessionLost(error: MeshError): void {
    this.#isCreated = false
    this.#endConsumer(error)
    this.#resource.sessionLost()
  }

  /**
   * Called when the cluster has cancelled the consumer. Returns whether the subscription has to end. If the setup is
   * still running, it continues with a new consumer, and the result is false.
   */
  cancelled(error: MeshError): boolean {
    if (this.#isCreated) this.#resource.end()
    this.#endConsumer(error)
    return this.#isCreated
  }

  /** Ends the consumer in this client and stops recreating it after lost sessions. Sends no command to the cluster. */
  abandon(error: MeshError): void {
    this.#resource.end()
    this.#endConsumer(error)
  }

  /**
   * Cancels the consumer, which requeues its messages. Never rejects: if the commands fail, the end of the session has
   * the same effect.
   */
  async drop(error: MeshError, timeoutMs: number): Promise<void> {
    this.#resource.end()
    const isCreated = this.#consumer.incarnation !== undefined
    const commands = this.#endConsumer(error)
    // If the consumer is still being created, it is cancelled when the result of `consume` arrives.
    if (isCreated) await this.#sendAll(commands, timeoutMs)
  }

  /** Creates the queue, the consumer and the binding. Starts over if the queue is deleted between these commands. */
  async #createOnce(): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#attempt()
      } catch (error) {
        const isGone = error instanceof MeshError && error.code === 'NotFound' && this.#declaration !== undefined
        if (!isGone || this.#resource.isOver || attempt === ATTEMPTS_MAX) throw error
      }
    }
  }

  async #attempt(): Promise<void> {
    const { pattern, binds, queue } = this.#settings
    // A subscription's private queue gets a new name in each session, because the old queue may still exist.
    this.#queue = queue ?? `sub.${nanoid()}`
    const [declaring, consuming, binding] = await Promise.allSettled([
      this.#declare(),
      this.#consume(),
      binds ? this.#command({ type: 'bind', queue: this.#queue, pattern }) : undefined,
    ])
    const rejection = reasonOf(declaring)
    // If the declaration fails with Precondition, the queue exists with other settings. The results of `consume` and
    // `bind` then show whether this session may use it.
    const isDeclared = rejection === undefined || rejection.code === 'Precondition'
    const problem = reasonOf(consuming) ?? reasonOf(binding) ?? this.#absence()
    if (problem === undefined) {
      // A queue that is not durable may have lasted, since it had other consumers. The client cannot tell.
      const { exclusive, durable } = this.#declaration ?? {}
      const hasMissed = this.#wasCreated && (exclusive === true || durable === false)
      this.#isCreated = true
      this.#wasCreated = true
      if (hasMissed && !this.#resource.isOver) this.#reportMissed()
      if (queue !== undefined && rejection?.code === 'Precondition') this.#learnDeclaration(queue)
      return
    }
    const error = isDeclared ? problem : rejection
    void this.#sendAll(this.#endConsumer(error), this.#context.commandTimeoutMs)
    throw error
  }

  #reportMissed(): void {
    const { pattern, queue, onMissed } = this.#settings
    const { logger } = this.#context
    const warn = () => logger.warn('a subscription may have missed messages, since its queue ended', { pattern, queue })
    // The callback runs apart from the setup, which neither waits for it nor fails with it.
    Promise.resolve()
      .then(() => (onMissed ?? warn)())
      .catch((error: unknown) => logger.error("a subscription's onMissed has failed", { pattern, queue, error }))
  }

  async #declare(): Promise<void> {
    if (this.#declaration === undefined) return
    await this.#command({ type: 'declareQueue', queue: this.#queue, ...this.#declaration })
  }

  /**
   * Sends the command `consume`, and registers the new consumer to receive deliveries. The consumer always belongs to
   * the current session, because an unsent command carries over from a lost session to the next. If the queue was
   * deleted with the lost session, the command is rejected, and the setup starts again.
   */
  async #consume(): Promise<void> {
    const { settings, timeout } = this.#consumer
    const { prefetch } = settings
    const command = { type: 'consume', queue: this.#queue, prefetch, ...timeout, reportsStarts: true } as const
    await this.#command(command, ({ consumer, visibilityTimeoutMs, reportsStarts }, isLate) => {
      if (typeof consumer !== 'number') throw new MeshError('Protocol', 'the answer to consume names no consumer')
      if (isLate || this.#resource.isOver) {
        // The caller has stopped waiting, so cancel the new consumer. Nobody would receive its messages.
        this.#context.command({ type: 'cancel', consumer }, this.#context.commandTimeoutMs).catch(() => {})
        return
      }
      this.#consumer.begin(consumer, this.#queue, visibilityTimeoutMs, reportsStarts === 1)
      this.#context.register(this.#consumer)
    })
  }

  /**
   * Returns a NotFound error if the queue was deleted during the setup, which has cancelled the consumer. The `bind`
   * command does not reveal this, since it succeeds if the queue was declared again meanwhile.
   */
  #absence(): MeshError | undefined {
    if (this.#consumer.incarnation !== undefined || this.#resource.isOver) return undefined
    return new MeshError('NotFound', `the queue '${this.#queue}' was deleted while it was subscribed to`)
  }

  /**
   * Fetches the settings of a queue that someone else has declared. A lost session may delete that queue, if it is
   * exclusive or non-durable. The subscription then declares it again with the same settings. Until the settings are
   * known, the subscription does not declare the queue.
   */
  #learnDeclaration(queue: string): void {
    this.#declaration = undefined
    const learn = ({ durable, exclusive }: QueueInfo) => {
      this.#declaration = { durable, exclusive }
    }
    this.#context.queueInfo(queue).then(learn, () => {})
  }

  /** Ends the consumer in this client. Returns the commands that cancel it and delete its private queue, if any. */
  #endConsumer(error: MeshError): ControlCommand[] {
    const { incarnation, touched } = this.#consumer
    this.#context.unregister(this.#consumer)
    this.#consumer.end(error)
    const commands: ControlCommand[] = []
    if (incarnation !== undefined) commands.push({ type: 'cancel', consumer: incarnation, touched })
    if (this.#settings.queue === undefined) commands.push({ type: 'deleteQueue', queue: this.#queue })
    return commands
  }

  async #sendAll(commands: readonly ControlCommand[], timeoutMs: number): Promise<void> {
    await Promise.all(commands.map((command) => this.#context.command(command, timeoutMs).catch(() => {})))
  }

  #command(command: ControlCommand, onResult?: OnResult): Promise<unknown> {
    return this.#context.command(command, this.#context.commandTimeoutMs, onResult, this.#signal)
  }
}

function reasonOf(result: PromiseSettledResult<unknown>): MeshError | undefined {
  return result.status === 'rejected' ? (result.reason as MeshError) : undefined
}
