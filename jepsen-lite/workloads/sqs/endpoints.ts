/**
 * Calls of SQS's JSON protocol at the nodes. They are not signed, which an open cluster allows on loopback. An SDK is of
 * no use here: its retries hide whether a call was refused, and it stays at one node.
 */
import { setTimeout as sleep } from 'node:timers/promises'

/** A call is abandoned if its response takes longer than this, which exceeds the workload's longest poll. */
const RESPONSE_MS = 2_500
const BACKOFF_MS = 50
/** The only error of the network after which the node has certainly not got the request. */
const UNSENT = 'ECONNREFUSED'

export interface Failure {
  /** `fail` if the call had no effect, and `info` if its effect is unknown. */
  readonly type: 'fail' | 'info'
  /** The error's text, beginning with its code. */
  readonly error: string
}

export type Outcome<T> = { readonly type: 'ok'; readonly result: T } | Failure

interface BatchResult<T> {
  readonly Successful?: readonly (T & { readonly Id: string })[]
  readonly Failed?: readonly { readonly Id: string; readonly SenderFault: boolean; readonly Code: string }[]
}

export interface EntriesRequest {
  /** The name of the SQS action in its form for a single entry. */
  readonly action: string
  readonly queue: string
  readonly entries: readonly object[]
  /** Whether a single entry is sent as a batch too. */
  readonly isBatch: boolean
}

export interface Attempts {
  /** The nodes to try, in this order. */
  readonly nodes: readonly number[]
  /** Whether the request may be sent again when it may have taken effect. */
  readonly isIdempotent: boolean
  /** The timeout of the first attempt. */
  readonly firstMs?: number | undefined
}

export class Endpoints {
  /** The node that has answered last. */
  #node: number
  readonly #hosts: readonly string[]

  constructor(urls: readonly string[], node: number) {
    const parsed = urls.map((url) => new URL(url))
    if (parsed.length === 0) throw new Error('no node listens for SQS')
    if (parsed.some(({ password }) => password !== '')) {
      throw new Error('the workload sqs signs no requests, so it needs a cluster without tokens, on loopback')
    }
    this.#hosts = parsed.map(({ host }) => host)
    this.#node = node % parsed.length
  }

  get node(): number {
    return this.#node
  }

  /** The indexes of all nodes, beginning with the node that is currently used. */
  get all(): number[] {
    return this.#hosts.map((_, i) => (this.#node + i) % this.#hosts.length)
  }

  /**
   * Returns all nodes except `node`, beginning with the current one. In a single-node cluster it returns `node` itself.
   */
  others(node: number): number[] {
    return this.#hosts.length === 1 ? [node] : this.all.filter((each) => each !== node)
  }

  /**
   * Makes one SQS call, and moves on to the next node if it fails. Rejects only if the response violates the protocol.
   */
  async call<T>(node: number, action: string, input: object, timeoutMs = RESPONSE_MS): Promise<Outcome<T>> {
    const outcome = await post<T>(this.#hosts[node]!, action, input, timeoutMs)
    this.#node = outcome.type === 'ok' ? node : (node + 1) % this.#hosts.length
    return outcome
  }

  /** Resolves with an outcome for each entry. It is `fail` only if no attempt can have taken effect. */
  async callEach<T>(request: EntriesRequest, { nodes, isIdempotent, firstMs }: Attempts): Promise<Outcome<T>[]> {
    let unknown: Failure | undefined
    let outcomes: Outcome<T>[] = []
    for (const [attempt, node] of nodes.entries()) {
      if (attempt > 0) await sleep(BACKOFF_MS)
      outcomes = await this.#attempt<T>(node, request, attempt === 0 ? firstMs : undefined)
      // Do not retry only a part of a batch, since that would reorder its messages.
      if (outcomes.some(({ type }) => type === 'ok')) break
      const indeterminate = outcomes.find((each): each is Failure => each.type === 'info')
      unknown ??= indeterminate
      const isUnsent = outcomes.every((each) => each.type === 'fail' && each.error.startsWith(UNSENT))
      if (!isUnsent && !(isIdempotent && indeterminate !== undefined)) break
    }
    return outcomes.map((each) => (each.type === 'fail' ? (unknown ?? each) : each))
  }

  async #attempt<T>(node: number, request: EntriesRequest, timeoutMs: number | undefined): Promise<Outcome<T>[]> {
    const { action, queue, entries, isBatch } = request
    const QueueUrl = urlOf(queue)
    if (!isBatch && entries.length === 1) return [await this.call(node, action, { QueueUrl, ...entries[0] }, timeoutMs)]
    const Entries = entries.map((entry, i) => ({ Id: `${i}`, ...entry }))
    const whole = await this.call<BatchResult<T>>(node, `${action}Batch`, { QueueUrl, Entries }, timeoutMs)
    return Entries.map(({ Id }): Outcome<T> => {
      if (whole.type !== 'ok') return whole
      const result = whole.result.Successful?.find((each) => each.Id === Id)
      if (result !== undefined) return { type: 'ok', result }
      const failed = whole.result.Failed?.find((each) => each.Id === Id)
      if (failed === undefined) throw new Error(`the response to ${action}Batch lacks the entry ${Id}`)
      return { type: failed.SenderFault ? 'fail' : 'info', error: `${failed.Code.split('.').at(-1)}: in a batch` }
    })
  }
}

/** Returns a URL for the queue. Nodes read only the queue's name from it. */
export function urlOf(queue: string): string {
  return `/000000000000/${queue}`
}

async function post<T>(host: string, action: string, input: object, timeoutMs: number): Promise<Outcome<T>> {
  let status: number
  let text: string
  try {
    const response = await fetch(`http://${host}/`, {
      method: 'POST',
      headers: { 'content-type': 'application/x-amz-json-1.0', 'x-amz-target': `AmazonSQS.${action}` },
      body: JSON.stringify(input),
      signal: AbortSignal.timeout(timeoutMs),
    })
    status = response.status
    text = await response.text()
  } catch (error) {
    const { name, message, cause } = error as Error & { readonly cause?: { readonly code?: string } }
    return { type: cause?.code === UNSENT ? 'fail' : 'info', error: `${cause?.code ?? name}: ${message}` }
  }
  if (status === 200) return { type: 'ok', result: JSON.parse(text) as T }
  // A node that rejects the connection does not know the protocol yet, and answers in XML.
  const { __type = `Http${status}`, message = text } = (text.startsWith('{') ? JSON.parse(text) : {}) as {
    readonly __type?: string
    readonly message?: string
  }
  return { type: status < 500 ? 'fail' : 'info', error: `${__type.split('#').at(-1)}: ${message}` }
}
