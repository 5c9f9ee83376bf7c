/** One broker's side of a sequence: its connections, and the ids that it has given to producers and members. */
import { setTimeout } from 'node:timers/promises'
import { WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import type { ApiName } from '../../../node/adapters/kafka/codec/types.ts'

const HANG_MS = 60_000
const POLL_MS = 5
/** COORDINATOR_LOAD_IN_PROGRESS and CONCURRENT_TRANSACTIONS, anywhere in a response. */
const BUSY = /rrorCode":(14|51)\b/

/**
 * Kafka verifies the transactions of concurrent requests in one batch, and the version of the first request selects the
 * error codes of all. So the sequences take turns with these requests.
 */
const VERIFIED: readonly ApiName[] = ['Produce', 'TxnOffsetCommit']
let lastVerified: Promise<unknown> = Promise.resolve()

function inTurn<T>(send: () => Promise<T>): Promise<T> {
  const response = lastVerified.then(send)
  lastVerified = response.catch(() => {})
  return response
}

export async function poll(what: string, isDone: () => Promise<boolean>): Promise<void> {
  const deadlineMs = performance.now() + HANG_MS
  while (!(await isDone())) {
    if (performance.now() > deadlineMs) throw new Error(`the wait for ${what} hangs`)
    await setTimeout(POLL_MS)
  }
}

export interface Producer {
  id: number
  epoch: number
  previousEpoch: number | undefined
  /** The places that have records of its open transaction. */
  readonly written: Set<string>
  /** The stored batches, by epoch, topic and partition. */
  readonly batches: Map<string, { readonly sequence: number; readonly count: number }[]>
}

export interface Member {
  readonly id: string
  readonly formerId: string | undefined
  readonly generation: number
  readonly protocols: readonly string[]
}

export interface Broker {
  readonly port: number
  /** Only Kafka has steps that end after their response. */
  readonly settle?: () => Promise<void>
}

export class Side {
  readonly producers = new Map<string, Producer>()
  readonly members = new Map<string, Member>()
  leader = ''
  /** The timestamps of steps count from here. */
  readonly baseMs: number
  readonly #broker: Broker
  readonly #prefix: string
  readonly #clients = new Map<string, WireClient>()

  constructor(broker: Broker, prefix: string, baseMs: number) {
    this.#broker = broker
    this.#prefix = prefix
    this.baseMs = baseMs
  }

  /** The name of a topic, group or transactional id, which no other sequence uses. An empty one stays empty. */
  name(short: string): string {
    return short && this.#prefix + short
  }

  short(name: string): string {
    return name.replace(this.#prefix, '')
  }

  /** A request that waits needs a connection of its own. */
  async client(connection = ''): Promise<WireClient> {
    const known = this.#clients.get(connection)
    if (known !== undefined && !known.socket.destroyed) return known
    const client = await WireClient.open(this.#broker.port)
    client.socket.setTimeout(HANG_MS, () => client.socket.destroy())
    this.#clients.set(connection, client)
    return client
  }

  /** Repeats the request while Kafka is busy with an earlier one. meshmq's first answer counts. */
  async call<Name extends ApiName>(name: Name, body: Body<Name>, version?: number, connection?: string) {
    const isKafka = this.#broker.settle !== undefined
    const sendNow = async () => (await this.client(connection)).call(name, body, version)
    const send = isKafka && VERIFIED.includes(name) ? () => inTurn(sendNow) : sendNow
    let response = await send()
    await poll(name, async () => {
      if (!isKafka || !BUSY.test(JSON.stringify(response))) return true
      response = await send()
      return false
    })
    return response
  }

  async settle(): Promise<void> {
    await this.#broker.settle?.()
  }

  async close(): Promise<void> {
    await Promise.all([...this.#clients.values()].map((client) => client.close()))
  }
}

type Body<Name extends ApiName> = Parameters<typeof WireClient.prototype.call<Name>>[1]
