/**
 * Runs a script on RabbitMQ one step at a time, and lets the broker come to rest after each. The result is the
 * reference, and a plan that says where a pipelining client must wait to get the same result.
 *
 * A pipelined run on RabbitMQ is no reference: its counts overtake earlier publishes, and a close discards confirms.
 */
import type { Table } from '../../node/adapters/amqp/codec/types.ts'
import { type Action, type Answers, Channel, type Settlement } from './channel.ts'
import { type Broker, Connection } from './connection.ts'
import { hasPriorities, isExcluded } from './differences.ts'
import { DEAD } from './draw.ts'
import { Inspector, queuesOf, takeContents } from './inspector.ts'
import { isMethod, type Script, type Settle, type Step, show } from './scenario.ts'

/** What a client waits for, because it happens asynchronously in RabbitMQ. */
export interface Barrier {
  /** `Channel.pushed`. */
  readonly pushed: number
  /** The counts of the queues, if dead letters may be on their way. */
  readonly counts: Readonly<Record<string, string>>
}

export interface Planned {
  readonly barrier: Barrier | undefined
  readonly action: Action
  /** How many steps of the script are done after this action. */
  readonly steps: number
  /** The answers up to this action. */
  readonly answers: Answers
}

export interface Reference {
  readonly plan: readonly Planned[]
  /** The barrier before the end of the connection. */
  readonly barrier: Barrier | undefined
  readonly answers: Answers
  readonly contents: Answers
}

export async function runStepwise(broker: Broker, script: Script): Promise<Reference> {
  const connection = await Connection.open(broker)
  const run = new StepwiseRun(connection, script)
  for (const [index, step] of script.steps.entries()) await run.step(step, index + 1)
  const { plan, channel } = run
  const barrier = script.endsEarly && script.deadLetters === 'none' ? undefined : run.barrierBefore(undefined)
  const answers = { ...channel.answers }
  await run.close()
  await connection.close()
  return { plan, barrier, answers, contents: await takeContents(broker, channel.names, script.steps) }
}

class StepwiseRun {
  readonly plan: Planned[] = []
  readonly channel: Channel
  readonly #script: Script
  readonly #inspector: Inspector
  /** The counts of the queues that exist. */
  #counts: Record<string, string> = {}
  /** The arguments of the queues that exist. The empty name stands for the queue that was declared last. */
  readonly #arguments = new Map<string, Table>()
  /** The actions since the channel was opened. */
  #history: Action[] = []
  #unacknowledged: string[] = []
  #settled: string[] = []
  /** Settled in the open transaction. */
  #uncommitted: string[] = []
  /** The actions since the last barrier that have caused deliveries, and those that may have caused dead letters. */
  #delivering: Action[] = []
  #deadLettering: Action[] = []

  constructor(connection: Connection, script: Script) {
    this.channel = new Channel(connection)
    this.#inspector = new Inspector(connection)
    this.#script = script
  }

  async step(step: Step, steps: number): Promise<void> {
    const wasOpen = this.channel.isOpen
    const action = step.kind === 'settle' ? this.#choose(step) : step
    // A consumer tag that is in use would close the connection.
    const isReused = isMethod(step, 'basic.consume') && this.channel.consumers.has(step.method.consumerTag)
    const counts = { consumers: this.channel.consumers.size, unacknowledged: this.#unacknowledged.length }
    const context = { history: this.#history, queues: this.#arguments, ...counts }
    if (action !== undefined && !isReused && !isExcluded(action, context)) await this.#perform(action, steps)
    // One step follows each error, and must have no effect.
    if (!wasOpen && !this.channel.isOpen) await this.#perform({ kind: 'reopen' }, steps)
  }

  /** Closes the channel, and waits for the dead letters that this causes. */
  async close(): Promise<void> {
    await this.channel.perform({ kind: 'reopen' })
    await this.#rest()
  }

  /** `next` is undefined for the end of the connection. */
  barrierBefore(next: Action | undefined): Barrier | undefined {
    // Publishes are delivered in order, however many are on their way, unless one has a higher priority.
    const isInOrder = (each: Action | undefined) =>
      each !== undefined &&
      isMethod(each, 'basic.publish') &&
      !(each.message!.properties.priority && hasPriorities(this.#arguments))
    const racesDeliveries = this.#delivering.length > 0 && ![next, ...this.#delivering].every(isInOrder)
    const racesDeadLetters =
      this.#deadLettering.length > 0 && (this.#script.deadLetters === 'loop' || show(next).includes(DEAD))
    if (!racesDeliveries && !racesDeadLetters) return undefined
    const counts = this.#deadLettering.length > 0 ? this.#counts : {}
    this.#delivering = []
    this.#deadLettering = []
    return { pushed: this.channel.pushed, counts }
  }

  async #perform(action: Action, steps: number): Promise<void> {
    const { channel } = this
    let barrier = this.barrierBefore(action)
    const { pushed, isOpen } = channel
    const received = channel.received.length
    const deadBefore = this.#counts[DEAD]
    await channel.perform(action)
    if (isOpen) for (const name of queuesOf([action])) this.#counts = { ...this.#counts, [name]: '' }
    await this.#rest()
    this.#track(action)
    // Sorted, since two queues deliver in either order.
    this.#unacknowledged.push(
      ...channel.received.slice(received).sort((a, b) => a.localeCompare(b, 'en', { numeric: true })),
    )
    if (!channel.isOpen) this.#unacknowledged = []
    // A publish that closes the channel races with the deliveries of earlier ones.
    if (!channel.isOpen && this.#delivering.splice(0).length > 0) barrier = { pushed, counts: {} }
    if (channel.pushed > pushed) this.#delivering.push(action)
    const mayLoop = this.#script.deadLetters === 'loop' && (action.kind === 'settle' || isMethod(action, 'tx.commit'))
    if (mayLoop || (this.#counts[DEAD] !== deadBefore && !show(action).includes(DEAD))) this.#deadLettering.push(action)
    this.plan.push({ barrier, action, steps, answers: { ...channel.answers } })
  }

  /** Waits until a round trip to the channel and to each queue shows no change. */
  async #rest(): Promise<void> {
    const { channel } = this
    const state = () => show([this.#counts, channel.pushed])
    await channel.roundTrip()
    for (let before = '', rounds = 0; rounds < 2 || before !== state(); rounds++) {
      before = state()
      const counts: Record<string, string> = {}
      for (const name of Object.keys(this.#counts)) {
        const count = await this.#inspector.count(channel.names.apply(name))
        if (count !== '404') counts[name] = count
      }
      this.#counts = counts
      await channel.roundTrip()
    }
  }

  #choose(step: Settle): Settlement | undefined {
    const open = this.#unacknowledged
    const candidates = step.which === 'settled' ? this.#settled : open
    if (candidates.length === 0) return undefined
    const index = step.position % candidates.length
    const keys = step.which === 'all' ? [...open] : candidates.slice(step.which === 'up-to' ? 0 : index, index + 1)
    // No order is promised in which two consumers get their credit back, or a priority queue dead-letters messages.
    const freesTwo = this.channel.consumers.size > 1 && new Set(keys.map((key) => key.split('#')[0])).size > 1
    const rejectsTwo = step.name === 'basic.nack' && !step.requeue && keys.length > 1 && hasPriorities(this.#arguments)
    if (freesTwo || rejectsTwo) return this.#choose({ ...step, which: 'one' })
    return { ...step, keys, others: open.filter((key) => !keys.includes(key)) }
  }

  /** Follows which deliveries the client may settle. */
  #track(action: Action): void {
    this.#history.push(action)
    for (const name of this.#arguments.keys()) if (name !== '' && !(name in this.#counts)) this.#arguments.delete(name)
    if (isMethod(action, 'queue.declare') && this.channel.isOpen) {
      const { queue, arguments: table } = action.method
      if (!this.#arguments.has(queue)) this.#arguments.set(queue, table)
      this.#arguments.set('', queue === '' ? table : this.#arguments.get(queue)!)
    }
    if (action.kind === 'settle') {
      this.#unacknowledged = [...action.others]
      this.#settled.push(...action.keys)
      this.#uncommitted.push(...action.keys)
    } else if (action.kind === 'reopen') {
      this.#history = []
      this.#unacknowledged = []
      this.#settled = []
      this.#uncommitted = []
    } else if (isMethod(action, 'basic.recover', 'basic.recover-async')) this.#unacknowledged = []
    else if (isMethod(action, 'tx.rollback')) {
      this.#unacknowledged.unshift(...this.#uncommitted)
      this.#settled = this.#settled.filter((key) => !this.#uncommitted.includes(key))
      this.#uncommitted = []
    } else if (isMethod(action, 'tx.commit')) this.#uncommitted = []
    else if (
      isMethod(action, 'tx.select') &&
      this.#history.filter((each) => isMethod(each, 'tx.select')).length === 1
    ) {
      this.#uncommitted = []
    }
  }
}
