/** The run of one seed: its queue, the calls so far, and enough of the messages' state to know where moto is no reference. */
import { inspect } from 'node:util'
import { expect } from 'vitest'
import { Random } from '../../support/random.ts'
import type { Answer, Operation, Side } from './side.ts'

/** A visibility timeout that never ends during a test. */
export const LONG_SECONDS = 3_600

export interface Sent {
  readonly label: string
  readonly input: {
    readonly MessageBody: string
    readonly MessageGroupId?: string
    readonly MessageDeduplicationId?: string
  }
  receives: number
  /** `removed` is purged or dead-lettered. A delayed message counts as `ready`. */
  state: 'ready' | 'inFlight' | 'deleted' | 'removed'
}

export class Run {
  readonly random: Random
  readonly isFifo: boolean
  readonly prefix: string
  readonly messages: Sent[] = []
  /** The deduplication ids of so many of the first messages are forgotten. */
  sentBeforePurge = 0
  /** The attributes that the queue was given. */
  readonly attributes: Record<string, string> = {}
  /** Infinite without a redrive policy. */
  maxReceiveCount = Number.POSITIVE_INFINITY
  readonly #moto: Side
  readonly #meshmq: Side
  readonly #calls: string[]

  constructor(seed: number, moto: Side, meshmq: Side) {
    this.random = new Random(seed)
    this.isFifo = seed % 2 === 0
    this.prefix = `seed-${seed}-`
    this.#moto = moto
    this.#meshmq = meshmq
    this.#calls = [`Replay: MESHMQ_SEEDS=${seed} npm run test:with -- moto`]
  }

  name(queue = 'main', isFifo = this.isFifo): string {
    return `${this.prefix}${queue}${isFifo ? '.fifo' : ''}`
  }

  url(queue?: string): string {
    return `http://127.0.0.1/000000000000/${this.name(queue)}`
  }

  arn(queue: string, isFifo?: boolean): string {
    return `arn:aws:sqs:eu-west-1:000000000000:${this.name(queue, isFifo)}`
  }

  inState(...states: Sent['state'][]): Sent[] {
    return this.messages.filter(({ state }) => states.includes(state))
  }

  /** Calls both servers, which must agree. The default queue is the main one. */
  async both(operation: Operation, input: object = {}): Promise<Answer> {
    const sides = [this.#moto, this.#meshmq]
    const [expected, found] = await Promise.all(sides.map((side) => this.#call(side, operation, input)))
    expect(found, this.#log('both', operation, input)).toEqual(expected)
    return found!
  }

  /**
   * For a listed difference: calls only meshmq, and expects this error, of the call or of its one failed entry. Later
   * comparisons show that the call has changed nothing.
   */
  async onlyMeshmq(operation: Operation, input: object, error: string | undefined): Promise<void> {
    const answer = await this.#call(this.#meshmq, operation, input)
    const found = answer.error ?? answer.Failed?.map(({ Code }) => `entry: ${Code}`).join()
    expect(found, this.#log('only meshmq', operation, input)).toBe(error)
  }

  #call(side: Side, operation: Operation, input: object): Promise<Answer> {
    return side.call(operation, { QueueUrl: this.url(), ...input })
  }

  #log(to: string, operation: string, input: object): string {
    const shown = inspect(input, { depth: 5, compact: true, breakLength: Infinity, maxStringLength: 120 })
    this.#calls.push(`${to}: ${operation} ${shown}`)
    return `${this.#calls.join('\n')}\n`
  }
}
