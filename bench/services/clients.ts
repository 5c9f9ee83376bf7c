/** The calls of the workload `services` in meshmq's SDK, and in NATS's client in two ways. Bodies are objects. */
import { connect, createInbox, type Msg, type NatsConnection } from '@nats-io/transport-node'
import { loadSdk } from '../clients/meshmq.ts'

/** `nats` makes the calls that its documentation shows. `nats-tuned` has its own inbox, and no timer for each call. */
export type ClientKind = 'meshmq' | 'nats' | 'nats-tuned'

export interface ServiceClient {
  request(topic: string, body: object, timeoutMs: number): Promise<unknown>
  /** Resolves when the stream has ended. */
  readStream(topic: string, body: object, onChunk: (chunk: unknown) => void): Promise<void>
  respond(topic: string, handler: (body: unknown) => unknown, concurrency: number | undefined): Promise<unknown>
  respondWithStream(topic: string, chunks: () => AsyncIterable<object>): Promise<unknown>
}

export function openServiceClient(kind: ClientKind, server: string): Promise<ServiceClient> {
  return kind === 'meshmq' ? openMeshmq(server) : openNats(server, kind === 'nats-tuned')
}

async function openMeshmq(server: string): Promise<ServiceClient> {
  const client = await (await loadSdk()).connect({ servers: server, logger: false })
  return {
    request: async (topic, body, timeoutMs) => (await client.request(topic, body, { timeoutMs })).body,
    async readStream(topic, body, onChunk) {
      for await (const chunk of client.requestStream(topic, body)) onChunk(chunk.body)
    },
    respond: (topic, handler, concurrency) => client.respond(topic, ({ body }) => handler(body), { concurrency }),
    respondWithStream: (topic, chunks) => client.respond(topic, chunks),
  }
}

/** NATS has no flow control for replies. Its client sends only when the event loop turns, so a stream must yield. */
const CHUNKS_PER_TURN = 256

/** A handler's error is a reply of `null`, and an empty reply ends a stream. */
async function openNats(server: string, isTuned: boolean): Promise<ServiceClient> {
  const connection = await connect({ servers: server, noAsyncTraces: isTuned })
  const serve = (topic: string, handle: (request: Msg) => unknown) => {
    connection.subscribe(topic, { queue: 'service', callback: (_, request) => void handle(request) })
    return connection.flush()
  }
  return {
    ...(isTuned ? await tunedCalls(connection) : ordinaryCalls(connection)),
    respond: (topic, handler) =>
      serve(topic, (request) => {
        const send = (answer: unknown) => request.respond(JSON.stringify(answer))
        const answer = handler(request.json())
        return answer instanceof Promise ? answer.then(send, () => send(null)) : send(answer)
      }),
    respondWithStream: (topic, chunks) =>
      serve(topic, async (request) => {
        let count = 0
        for await (const chunk of chunks()) {
          request.respond(JSON.stringify(chunk))
          if (++count % CHUNKS_PER_TURN === 0) await new Promise(setImmediate)
        }
        request.respond()
      }),
  }
}

type Calls = Pick<ServiceClient, 'request' | 'readStream'>

function ordinaryCalls(connection: NatsConnection): Calls {
  return {
    request: async (topic, body, timeout) =>
      (await connection.request(topic, JSON.stringify(body), { timeout })).json(),
    async readStream(topic, body, onChunk) {
      const replies = await connection.requestMany(topic, JSON.stringify(body), {
        strategy: 'sentinel',
        maxWait: 60_000,
      })
      for await (const reply of replies) if (reply.data.length > 0) onChunk(reply.json())
    },
  }
}

async function tunedCalls(connection: NatsConnection): Promise<Calls> {
  const inbox = `${createInbox()}.`
  /** Each function returns true for its last reply. */
  const waiting = new Map<string, (reply: Msg) => boolean>()
  let count = 0
  const callback = (_: unknown, reply: Msg) => {
    const id = reply.subject.slice(inbox.length)
    if (waiting.get(id)?.(reply)) waiting.delete(id)
  }
  connection.subscribe(`${inbox}*`, { callback })
  await connection.flush()
  const send = (topic: string, body: object, onReply: (reply: Msg) => boolean) => {
    const id = (count++).toString(36)
    waiting.set(id, onReply)
    connection.publish(topic, JSON.stringify(body), { reply: inbox + id })
  }
  return {
    request: (topic, body) =>
      new Promise((resolve) =>
        send(topic, body, (reply) => {
          resolve(reply.json())
          return true
        }),
      ),
    readStream: (topic, body, onChunk) =>
      new Promise((resolve) =>
        send(topic, body, (reply) => {
          if (reply.data.length > 0) onChunk(reply.json())
          else resolve()
          return reply.data.length === 0
        }),
      ),
  }
}
