/** Adds entries to streams of Redis in batches. Each batch ends with one command that waits for the replicas. */
import type { Redis } from 'ioredis'

/** The number of connections that send batches, if many publishes are in flight. */
export const CONNECTIONS = 4
const REPLICAS = 2
const WAIT_MS = 5_000

/**
 * False if the server replies before it has synced: then the client does not wait for replicas either. Otherwise, WAIT
 * returns when the replicas have received all earlier writes. WAITAOF, which also waits for their sync, takes a second,
 * since replicas report their synced offset only once a second.
 */
export async function waitsForReplicas(redis: Redis): Promise<boolean> {
  // meshmq replies when a majority has synced.
  if ((await redis.info('server')).includes('meshmq_version:')) return false
  const [, sync] = await redis.config('GET', 'appendfsync')
  return sync === 'always'
}

function checkReplicas(count: unknown): void {
  if (count !== REPLICAS) throw new Error(`${count} replicas instead of ${REPLICAS} have received the messages`)
}

interface Entry {
  readonly stream: string
  readonly body: Buffer
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

export class Batches {
  readonly #idle: Redis[]
  readonly #entriesMax: number
  readonly #waits: boolean
  #waiting: Entry[] = []
  #isScheduled = false

  constructor(connections: readonly Redis[], inFlight: number, waits: boolean) {
    this.#idle = [...connections]
    this.#entriesMax = Math.ceil(inFlight / connections.length)
    this.#waits = waits
  }

  /** Resolves when the entry is confirmed. */
  add(stream: string, body: Buffer): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ stream, body, resolve, reject })
      if (this.#entriesMax === 1) this.#send()
      else this.#scheduleSend()
    })
  }

  /** Sends in the next event-loop turn, so that the entries of this turn share a batch. */
  #scheduleSend(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      this.#send()
    })
  }

  #send(): void {
    while (this.#waiting.length > 0) {
      const connection = this.#idle.pop()
      if (connection === undefined) return
      const batch = this.#waiting.splice(0, this.#entriesMax)
      void this.#sendThrough(connection, batch).then(() => {
        this.#idle.push(connection)
        this.#scheduleSend()
      })
    }
  }

  async #sendThrough(connection: Redis, batch: readonly Entry[]): Promise<void> {
    const pipeline = connection.pipeline()
    for (const { stream, body } of batch) pipeline.xadd(stream, '*', 'body', body)
    if (this.#waits) pipeline.wait(REPLICAS, WAIT_MS)
    try {
      const answers = (await pipeline.exec())!
      for (const [error] of answers) if (error !== null) throw error
      if (this.#waits) checkReplicas(answers.at(-1)![1])
      for (const { resolve } of batch) resolve()
    } catch (error) {
      for (const { reject } of batch) reject(error)
    }
  }
}

/** Resolves when the replicas have received all that was written through the connection. */
export async function received(connection: Redis): Promise<void> {
  if (await waitsForReplicas(connection)) checkReplicas(await connection.wait(REPLICAS, WAIT_MS))
}
