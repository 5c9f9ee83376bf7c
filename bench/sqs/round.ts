/** One round at one server, with a new standard queue. */
import { measurePhase, type Phase, type Work } from '../protocols/rounds.ts'
import type { Server } from '../protocols/servers.ts'
import { SqsConnection } from './connection.ts'

export interface Calls {
  readonly size: number
  /** The messages of a call. With 1, the calls are those for single messages. */
  readonly batch: number
  /** The concurrent calls, each on a connection of its own. */
  readonly inFlight: number
  readonly messages: number
}

/** No message returns during a round. */
const VISIBILITY_SECONDS = 3_600
const COUNTS = ['ApproximateNumberOfMessages', 'ApproximateNumberOfMessagesNotVisible']

interface Received {
  readonly MessageId: string
  readonly ReceiptHandle: string
  readonly Body: string
}

type Phases = Record<string, Phase>

/** Sends, receives and deletes all messages. Rejects unless each was received once, and is gone at the end. */
export function runRound(server: Server, queue: string, load: Calls): Promise<Phases> {
  return withQueue(server, queue, load, async (round) => ({
    send: await measurePhase(server, () => round.send()),
    receive: await measurePhase(server, () => round.receive()),
    delete: await measurePhase(server, () => round.delete()),
  }))
}

/** Polls an empty queue `load.messages` times, without waiting. */
export function runEmptyRound(server: Server, queue: string, load: Calls): Promise<Phases> {
  return withQueue(server, queue, load, async (round) => ({ receive: await measurePhase(server, () => round.poll()) }))
}

async function withQueue(
  { addresses }: Server,
  QueueName: string,
  load: Calls,
  run: (round: Round) => Promise<Phases>,
): Promise<Phases> {
  const server = addresses[0]!
  const connections: SqsConnection[] = []
  try {
    while (connections.length < load.inFlight) connections.push(await SqsConnection.open(server))
    const first = connections[0]!
    const { QueueUrl } = await first.call<{ readonly QueueUrl: string }>('CreateQueue', { QueueName })
    const phases = await run(new Round(connections, QueueUrl, load))
    const { Attributes } = await first.call<{ readonly Attributes: Record<string, string> }>('GetQueueAttributes', {
      QueueUrl,
      AttributeNames: COUNTS,
    })
    if (COUNTS.some((name) => Attributes[name] !== '0')) {
      throw new Error(`${server} has kept deleted messages: ${JSON.stringify(Attributes)}`)
    }
    await first.call('DeleteQueue', { QueueUrl })
    return phases
  } finally {
    for (const connection of connections) connection.close()
  }
}

class Round {
  readonly #connections: readonly SqsConnection[]
  readonly #url: string
  readonly #load: Calls
  readonly #body: string
  /** The receipt handles, by the id of the message. */
  readonly #handles = new Map<string, string>()

  constructor(connections: readonly SqsConnection[], url: string, load: Calls) {
    this.#connections = connections
    this.#url = url
    this.#load = load
    this.#body = 'x'.repeat(load.size)
  }

  send(): Promise<Work> {
    return this.#callForEach('SendMessage', new Array(this.#load.messages).fill({ MessageBody: this.#body }))
  }

  receive(): Promise<Work> {
    return this.#timed(async (connection, _, count) => {
      for (let left = count; left > 0;) {
        const { Messages = [] } = await connection.call<{ readonly Messages?: Received[] }>('ReceiveMessage', {
          QueueUrl: this.#url,
          MaxNumberOfMessages: left,
          VisibilityTimeout: VISIBILITY_SECONDS,
        })
        if (Messages.length === 0) throw new Error(`${this.#url} lacks a message that was sent`)
        for (const { MessageId, ReceiptHandle, Body } of Messages) {
          if (this.#handles.has(MessageId)) throw new Error(`${this.#url} has delivered ${MessageId} twice`)
          if (Body !== this.#body) throw new Error(`${this.#url} has changed the body of ${MessageId}`)
          this.#handles.set(MessageId, ReceiptHandle)
        }
        left -= Messages.length
      }
    })
  }

  poll(): Promise<Work> {
    return this.#timed(async (connection) => {
      const input = { QueueUrl: this.#url, WaitTimeSeconds: 0 }
      const { Messages = [] } = await connection.call<{ readonly Messages?: Received[] }>('ReceiveMessage', input)
      if (Messages.length > 0) throw new Error(`${this.#url} has delivered a message that nobody has sent`)
    })
  }

  delete(): Promise<Work> {
    const entries = Array.from(this.#handles.values(), (ReceiptHandle) => ({ ReceiptHandle }))
    return this.#callForEach('DeleteMessage', entries)
  }

  #callForEach(action: string, entries: readonly object[]): Promise<Work> {
    const QueueUrl = this.#url
    return this.#timed(async (connection, from, count) => {
      if (this.#load.batch === 1) return void (await connection.call(action, { QueueUrl, ...entries[from] }))
      const Entries = entries.slice(from, from + count).map((entry, i) => ({ Id: `${i}`, ...entry }))
      const result = await connection.call<{ readonly Successful?: unknown[] }>(`${action}Batch`, { QueueUrl, Entries })
      if (result.Successful?.length !== count) throw new Error(`${action}Batch has failed: ${JSON.stringify(result)}`)
    })
  }

  /** Each connection takes the next batch when it has finished one. */
  async #timed(work: (connection: SqsConnection, from: number, count: number) => Promise<void>): Promise<Work> {
    const { messages, batch } = this.#load
    const startMs = performance.now()
    let next = 0
    const loops = this.#connections.map(async (connection) => {
      while (next < messages) {
        const from = next
        next += batch
        await work(connection, from, Math.min(batch, messages - from))
      }
    })
    await Promise.all(loops)
    return { count: messages, seconds: (performance.now() - startMs) / 1000 }
  }
}
