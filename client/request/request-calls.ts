/** The calls that build on single requests: `requestStream`, `requestAll`, and the list of responders. */
import type { ListenerRow, ResponderInfo } from '../../wire/model/management/services.ts'
import { checkPattern } from '../../wire/model/name-checks.ts'
import { endable } from '../base/endable-iterator.ts'
import { callersTrace } from '../base/handler-context.ts'
import type { Queries } from '../connection/queries.ts'
import type { Message } from '../message/message.ts'
import { awaitValidation } from '../message/schema.ts'
import type { Topic } from '../message/topic.ts'
import type { SessionContext } from '../publish/session-context.ts'
import { checkEach, checksAnswers, failValidly, validAnswer } from './answer-schema.ts'
import { ChunkReceiver } from './chunk-receiver.ts'
import type { PreparedRequest, Requester, RequestOptions } from './requester.ts'

/** How one responder has answered `requestAll`, in the form of `Promise.allSettled`. A `reason` is a `MeshError`. */
export type ResponderResult<T = unknown> = PromiseSettledResult<Message<T>> & {
  /** The responder. Its `topics` has the one pattern that has matched. */
  readonly responder: ResponderInfo
}

export class RequestCalls {
  readonly #context: SessionContext
  readonly #requester: Requester
  readonly #queries: Queries
  readonly #timeoutMs: number

  constructor(context: SessionContext, requester: Requester, queries: Queries, timeoutMs: number) {
    this.#context = context
    this.#requester = requester
    this.#queries = queries
    this.#timeoutMs = timeoutMs
  }

  stream(
    topic: Topic,
    body: unknown,
    options: RequestOptions | undefined,
  ): AsyncIterableIterator<Message> & AsyncDisposable {
    const signal = options ? options.signal : undefined
    const stream: ChunkReceiver = new ChunkReceiver(topic.name, signal, () =>
      this.#call('requestStream', topic, body, options, async (request, leftMs) => {
        if (!stream.isOver) await this.#requester.send(request, leftMs, 0, stream)
      }),
    )
    if (!checksAnswers(topic)) return stream
    const timeoutMs = options?.timeoutMs ?? this.#timeoutMs
    const { clock } = this.#context
    const check = (chunk: Message) => validAnswer(Promise.resolve(chunk), topic, clock, timeoutMs, signal)
    const fail = (error: unknown) => failValidly(error, topic, clock, timeoutMs, signal)
    return endable(() => checkEach(stream, check, fail))
  }

  all(topic: Topic, body: unknown, options: RequestOptions | undefined): Promise<ResponderResult[]> {
    const { clock } = this.#context
    return this.#call('requestAll', topic, body, options, async (request, timeoutMs) => {
      const { signal, parent } = request
      const deadlineMs = Math.min(clock.now() + timeoutMs, parent?.deadlineMs ?? Number.POSITIVE_INFINITY)
      const leftMs = () => Math.max(1, Math.ceil(deadlineMs - clock.now()))
      const rows = await this.#listeners(topic.name, leftMs(), signal)
      const ask = ({ listener }: ListenerRow) => {
        const replying = this.#requester.send(request, leftMs(), listener)
        return checksAnswers(topic) ? validAnswer(replying, topic, clock, leftMs(), signal) : replying
      }
      const results = await Promise.allSettled(rows.map(ask))
      // A cancellation is no result of a responder, and fails the whole call.
      const abort = results.find((result) => result.status === 'rejected' && result.reason.code === 'Aborted')
      if (abort?.status === 'rejected') throw abort.reason
      return results.map((result, i) => ({ ...result, responder: infoOf(rows[i]!) }))
    })
  }

  async responders(pattern: string, signal: AbortSignal | undefined): Promise<ResponderInfo[]> {
    checkPattern(pattern)
    const bySession = new Map<number, ResponderInfo & { readonly topics: string[] }>()
    for (const row of await this.#listeners(pattern, this.#timeoutMs, signal)) {
      const known = bySession.get(row.session)
      if (known?.topics.includes(row.pattern) === false) known.topics.push(row.pattern)
      else if (known === undefined && row.node !== '') bySession.set(row.session, infoOf(row))
    }
    return [...bySession.values()].sort((a, b) => a.session - b.session)
  }

  /** The read is linearizable, so the list has every responder whose `respond` has resolved. */
  #listeners(name: string, timeoutMsMax: number, signal: AbortSignal | undefined): Promise<ListenerRow[]> {
    return this.#queries.ask('responders', { name, consistent: true }, { timeoutMsMax, signal })
  }

  /** Traces the call, prepares its request, and runs it once the body is valid. */
  #call<T>(
    call: string,
    { name, schema }: Topic,
    body: unknown,
    options: RequestOptions | undefined,
    run: (request: PreparedRequest, leftMs: number) => Promise<T>,
  ): Promise<T> {
    const { clock, telemetry } = this.#context
    const start = async (traced: RequestOptions | undefined) => {
      const request = this.#requester.prepare(call, name, body, traced, schema)
      const { validation, timeoutMs, signal } = request
      const leftMs = validation === undefined ? timeoutMs : await awaitValidation(validation, clock, timeoutMs, signal)
      return await run(request, leftMs)
    }
    return telemetry === undefined ? start(options) : telemetry.send('request', name, options, callersTrace(), start)
  }
}

function infoOf({ session, client, node, pattern }: ListenerRow): ResponderInfo & { readonly topics: string[] } {
  return { session, client, node, topics: [pattern] }
}
