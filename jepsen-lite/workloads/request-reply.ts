/**
 * Requests and replies: every process is requester and responder. One operation sends several at once. Some have such a
 * short timeout that their replies come late, while the others still wait, and no reply may reach another request. Some
 * topics have many responders, some one, some none, and some only now and then. check/request-reply.ts checks the
 * history. request-calls.ts adds streams, cancellations and `requestAll`.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect, MeshError, type Message, type Subscription } from '../../client/index.ts'
import { fields } from '../check/operations.ts'
import { checkRequestReply, NO_RESPONDER_TOPIC } from '../check/request-reply.ts'
import type { Completion, Json, Operation } from '../history.ts'
import type { Random } from '../random.ts'
import { completionOf } from '../workers/completion.ts'
import { beginningAt } from '../workers/server-order.ts'
import type {
  ClientContext,
  GeneratorContext,
  OperationGenerator,
  Shape,
  Workload,
  WorkloadClient,
} from '../workload.ts'
import { connectClient } from './clients.ts'
import { DRAIN } from './draining.ts'
import { type Body, inspect, padded } from './padding.ts'
import { Calls, drawCall } from './request-calls.ts'

const COMMON = 'rr.common'
const TOGGLED = 'rr.toggled'
/** The topics of the drain, whose requests have no id. */
const PROBE_PREFIX = 'rr.sure.'
const topicOf = (slot: number) => `rr.slot.${slot}`

/**
 * In milliseconds: the normal timeout of a request, the timeout if the reply should come late, and the time that a slow
 * responder takes.
 */
const TIMEOUT_MS = 2_000
const SHORT_TIMEOUT_MS = 40
const SLOW_MS = 80
/** The number of requests in a drain that must find a responder. */
const DRAIN_REQUESTS = 5
/** A request or a reply has at most 1 MiB, with its fields. */
const PADDING_MAX = 1023 * 1024

export const requestReply: Workload = {
  name: 'request-reply',
  about: 'each reply reaches the request it belongs to, and a request is served at most once; streams are whole',
  concurrency: 8,
  rate: 120,
  minSuccesses: { request: 200, call: 20 },
  livenessOperation: 'request',
  hasMixedSizes: true,
  // Requests are never written to disk.
  immuneTo: ['lost-writes'],

  async setup() {},

  generator,

  open: (context) => openRequestReply(context),

  check: (history, { concurrency }) => checkRequestReply(history, { concurrency }),
}

/** Records a request, and resolves with its reply. Rejects if the request asks for an error. */
export type Serve = (request: Pick<Message, 'topic' | 'body'>) => Promise<Body | null>

/** A responder and a requester of another protocol. It makes the requests that have the field `via`. */
export interface OtherProtocol {
  /** Connects unless it is connected. Never rejects. */
  connect(): Promise<void>
  /** Rejects like `client.request`. */
  request(topic: string, body: Body, options: { timeoutMs: number }): Promise<Pick<Message, 'body'>>
  close(): Promise<void>
}

export async function openRequestReply(
  context: ClientContext,
  makeOther?: (topics: readonly string[], serve: Serve) => OtherProtocol,
): Promise<WorkloadClient> {
  const client = await connectClient(context)
  try {
    const responder = new Responders(client, context)
    const topics = [COMMON, topicOf(context.slot)]
    for (const topic of topics) await responder.listen(topic)
    const calls = new Calls(client, context)
    await calls.respond()
    const other = makeOther?.(topics, (request) => responder.serve(request))
    await other?.connect()
    return new RequestReplyClient(client, responder, calls, context, other)
  } catch (error) {
    await client.close()
    throw error
  }
}

function generator({ random, concurrency, drawShape }: GeneratorContext): OperationGenerator {
  const slots = Array.from({ length: concurrency }, (_, slot) => ({ rng: random.fork(`slot ${slot}`), requested: 0 }))
  return {
    next(slot): Operation {
      const state = slots[slot]!
      const { rng } = state
      if (rng.chance(0.05)) return { f: rng.pick(['listen', 'mute']), value: null }
      const id = () => slot + concurrency * state.requested++
      if (rng.chance(0.2)) return { f: 'call', value: drawCall(rng, id()) }
      const topics = [
        COMMON,
        TOGGLED,
        NO_RESPONDER_TOPIC,
        topicOf(rng.below(concurrency)),
        topicOf(rng.below(concurrency)),
      ]
      const requests = Array.from({ length: rng.between(1, 3) }, () => ({
        ...request(rng, id(), rng.pick(topics)),
        ...(drawShape && limited(drawShape())),
      }))
      return { f: 'request', value: { requests } }
    },
    drain: () => [DRAIN],
  }
}

function limited({ padding, form }: Shape): Shape {
  return { padding: Math.min(padding, PADDING_MAX), form }
}

function request(rng: Random, id: number, topic: string): { readonly [key: string]: Json } {
  const kind = rng.next()
  // This reply comes late, while the other requests of the operation still wait.
  if (kind < 0.03) return { id, topic, waitMs: SLOW_MS, timeoutMs: SHORT_TIMEOUT_MS }
  if (kind < 0.1) return { id, topic, waitMs: 2 * SLOW_MS, timeoutMs: TIMEOUT_MS }
  if (kind < 0.15) return { id, topic, waitMs: 0, timeoutMs: TIMEOUT_MS, throws: true }
  return { id, topic, waitMs: rng.below(5), timeoutMs: TIMEOUT_MS }
}

/** The responders of a process. Each request is recorded before it is answered. */
class Responders {
  readonly #client: Client
  readonly #context: ClientContext
  readonly #listening = new Map<string, Subscription>()
  #served = 0

  constructor(client: Client, context: ClientContext) {
    this.#client = client
    this.#context = context
  }

  async listen(topic: string): Promise<void> {
    if (this.#listening.has(topic)) return
    this.#listening.set(topic, await this.#client.respond(topic, (message) => this.serve(message)))
  }

  async mute(topic: string): Promise<void> {
    const listening = this.#listening.get(topic)
    this.#listening.delete(topic)
    await listening?.close({ timeoutMs: TIMEOUT_MS })
  }

  async serve(message: Pick<Message, 'topic' | 'body'>): Promise<Body | null> {
    if (message.topic.startsWith(PROBE_PREFIX)) return null
    const body = inspect(message)
    const { id = null, waitMs = 0, throws } = body.fields
    const { emit, process } = this.#context
    const token = `${process}-${++this.#served}`
    await emit(`${process} responder`, 'serve', { id, topic: message.topic, token, ...body.findings })
    await sleep(Number(waitMs))
    if (throws === true) throw new Error(JSON.stringify({ id, token }))
    return padded({ id, token }, body.shape)
  }
}

class RequestReplyClient implements WorkloadClient {
  readonly #client: Client
  readonly #responders: Responders
  readonly #calls: Calls
  readonly #context: ClientContext
  readonly #other: OtherProtocol | undefined
  /** How often the client lost its connection or its session. */
  #losses = 0
  #drains = 0

  constructor(client: Client, responders: Responders, calls: Calls, context: ClientContext, other?: OtherProtocol) {
    this.#other = other
    this.#client = client
    this.#responders = responders
    this.#calls = calls
    this.#context = context
    this.#countLosses()
  }

  async invoke({ f, value }: Operation): Promise<Completion> {
    void this.#other?.connect()
    try {
      if (f === 'request') return await this.#requests(fields(value).requests as readonly Json[])
      if (f === 'call') return await this.#calls.invoke(fields(value))
      if (f === 'drain') return await this.#drain()
      if (f === 'listen') await this.#responders.listen(TOGGLED)
      else await this.#responders.mute(TOGGLED)
      return { type: 'ok' }
    } catch (error) {
      return completionOf(error)
    }
  }

  async close(): Promise<void> {
    await Promise.all([this.#client.close(), this.#other?.close()])
  }

  /**
   * Checks that a request finds a responder at any node, now that everything is healed. This process first responds to
   * a new topic, then sends requests to it. Records each NoResponders error. If the responder itself was disconnected
   * meanwhile, the errors prove nothing, and the drain fails.
   */
  async #drain(): Promise<Completion> {
    const { connectOptions, process } = this.#context
    // Each drain has a new topic, so that the cluster must register the responder now. A responder of an earlier drain
    // might have to be found again.
    const topic = `${PROBE_PREFIX}${process}.${++this.#drains}`
    const losses = this.#losses
    await this.#responders.listen(topic)
    const unheard: string[] = []
    const probe = async (client: Client) => {
      const error = await noRespondersError(client, topic)
      if (error !== undefined) unheard.push(error)
    }
    // This client uses another node, unless the responder had to move there.
    const requester = await connect(beginningAt(this.#drains, connectOptions))
    try {
      for (let i = 0; i < DRAIN_REQUESTS; i++) await probe(requester)
    } finally {
      await requester.close()
    }
    // Make one round trip and ignore its result, so that the responder's client has noticed any disconnection.
    await probe(this.#client)
    if (this.#losses > losses) return { type: 'fail', error: 'Connection: the responder was disconnected for a while' }
    return { type: 'ok', value: { unheard, running: await this.#calls.leftRunning() } }
  }

  async #countLosses(): Promise<void> {
    for await (const { type } of this.#client.status())
      if (type === 'disconnected' || type === 'sessionLost') this.#losses++
  }

  /** Sends all requests at once. :info if any request is indeterminate; :fail if none reached a responder. */
  async #requests(requested: readonly Json[]): Promise<Completion> {
    const requests = await Promise.all(requested.map((each) => this.#request(each)))
    const are = (as: string) => requests.filter((each) => each.as === as)
    const [unknown] = are('unknown')
    if (unknown !== undefined) return { type: 'info', value: { requests }, error: String(unknown.error) }
    const refused = are('refused')
    if (refused.length < requests.length) return { type: 'ok', value: { requests } }
    return { type: 'fail', value: { requests }, error: String(refused[0]?.error) }
  }

  async #request(requested: Json): Promise<{ readonly [key: string]: Json }> {
    const request = fields(requested)
    const { padding: _, form: __, ...own } = request
    const { topic, timeoutMs } = own
    try {
      const body = padded(own, request)
      const requester = own.via === undefined ? this.#client : this.#other!
      const reply = await requester.request(String(topic), body, { timeoutMs: Number(timeoutMs) })
      const replied = inspect(reply)
      const { id = null, token = null } = replied.fields
      return { ...request, as: 'replied', reply: { id, token }, ...replied.findings }
    } catch (error) {
      if (error instanceof MeshError && error.code === 'Remote') return { ...request, as: 'thrown', ...thrown(error) }
      const { type, error: text = '' } = completionOf(error)
      return { ...request, as: type === 'fail' ? 'refused' : 'unknown', error: text }
    }
  }
}

/**
 * The message of a NoResponders error; undefined if there was a reply. Rejects with all other errors.
 */
async function noRespondersError(client: Client, topic: string): Promise<string | undefined> {
  try {
    await client.request(topic, {}, { timeoutMs: TIMEOUT_MS })
    return undefined
  } catch (error) {
    if (error instanceof MeshError && error.code === 'NoResponders') return error.message
    throw error
  }
}

/**
 * Parses the JSON that a responder's handler threw as its error message. Any other error text is returned as `error`.
 */
function thrown({ cause }: MeshError): { readonly [key: string]: Json } {
  const error = cause instanceof Error ? cause.message : String(cause)
  try {
    return { reply: JSON.parse(error) as Json }
  } catch {
    return { error }
  }
}
