/** The sender and the receivers of the workload `listeners`, each through its product's own client. */
import { AckPolicy, DeliverPolicy, jetstream, jetstreamManager, RetentionPolicy } from '@nats-io/jetstream'
import { connect as connectNats } from '@nats-io/transport-node'
import type { Socket } from 'socket.io-client'
import { loadSdk } from '../clients/meshmq.ts'
import { forEach } from '../for-each.ts'

/** How the receivers get their messages. Socket.IO has only broadcasts. */
export type Path = 'broadcast' | 'private queue' | 'durable queue' | 'stream'

export interface Sender {
  send(topic: string, body: Buffer): unknown
  /** Deletes what the sender and the receivers have stored. */
  remove(): Promise<unknown>
}

export interface Product {
  sender(url: string): Promise<Sender>
  /** Resolves when the receiver gets all later messages of the topic. */
  receiver(url: string, topic: string, number: number, onBody: (body: Uint8Array) => void): Promise<unknown>
}

const PREFETCH = 2_000
const TIMEOUT_MS = 60_000

/** All topics begin with `name` and a dot. The scheme of the URL tells the product. */
export function productAt(url: string, path: Path, name: string, copies: number): Product {
  if (url.startsWith('ws:')) return meshmq(path, name)
  return url.startsWith('nats:') ? nats(path, name, copies) : socketIo
}

function meshmq(path: Path, name: string): Product {
  const open = async (url: string) => (await loadSdk()).connect({ servers: url, logger: false })
  const queues: string[] = []
  return {
    async sender(url) {
      const client = await open(url)
      const stream = path === 'stream' ? client.stream(name) : undefined
      await stream?.declare({ bind: `${name}.#`, retention: 'forever' })
      return {
        send: (topic, body) => (path === 'broadcast' ? client.broadcast(topic, body) : client.publish(topic, body)),
        remove: () => Promise.all([stream?.delete(), ...queues.map((queue) => client.queue(queue).delete())]),
      }
    },
    async receiver(url, topic, number, onBody) {
      const client = await open(url)
      const handle = ({ body }: { readonly body: unknown }) => onBody(body as Uint8Array)
      if (path === 'broadcast') return client.listen(topic, handle)
      if (path === 'private queue') return client.subscribe(topic, handle)
      if (path === 'durable queue') {
        queues.push(`${name}-${number}`)
        return client.subscribe(topic, handle, { queue: queues.at(-1)!, prefetch: PREFETCH })
      }
      const reader = client.stream(name).read({ from: 'new' })
      await reader.position()
      // The reader ends with an error when the stream is deleted. An earlier error shows as missing messages.
      void forEach(reader, handle).catch(() => {})
      return reader
    },
  }
}

/** A queue is a consumer of a JetStream stream with interest retention, and a reader is an ordered consumer. */
function nats(path: Path, name: string, copies: number): Product {
  const open = (url: string) => connectNats({ servers: url, ignoreClusterUpdates: true, timeout: TIMEOUT_MS })
  return {
    async sender(url) {
      const connection = await open(url)
      if (path === 'broadcast') return { send: (topic, body) => connection.publish(topic, body), async remove() {} }
      const { streams } = await jetstreamManager(connection, { timeout: TIMEOUT_MS })
      const retention = path === 'stream' ? RetentionPolicy.Limits : RetentionPolicy.Interest
      await streams.add({ name, subjects: [`${name}.>`], retention, num_replicas: copies })
      const client = jetstream(connection, { timeout: TIMEOUT_MS })
      return { send: (topic, body) => client.publish(topic, body), remove: () => streams.delete(name) }
    },
    async receiver(url, topic, number, onBody) {
      const connection = await open(url)
      if (path === 'broadcast') {
        connection.subscribe(topic, { callback: (_, { data }) => onBody(data) })
        return connection.flush()
      }
      const client = jetstream(connection, { timeout: TIMEOUT_MS })
      if (path === 'stream') {
        const reader = await client.consumers.get(name, { deliver_policy: DeliverPolicy.New })
        return reader.consume({ max_messages: PREFETCH, callback: ({ data }) => onBody(data) })
      }
      const { consumers } = await client.jetstreamManager(false)
      const info = await consumers.add(name, {
        ack_policy: AckPolicy.Explicit,
        filter_subject: topic,
        max_ack_pending: PREFETCH,
        ...(path === 'durable queue' ? { durable_name: `q${number}` } : { inactive_threshold: TIMEOUT_MS * 1e6 }),
      })
      return client.consumers.getConsumerFromInfo(info).consume({
        max_messages: PREFETCH,
        callback(message) {
          onBody(message.data)
          message.ack()
        },
      })
    },
  }
}

/** The bodies are sent as text, since Socket.IO needs a second WebSocket message for each binary one. */
const socketIo: Product = {
  async sender(url) {
    const socket = await openSocketIo(url)
    return { send: (topic, body) => socket.emit('send', topic, body.toString()), async remove() {} }
  },
  async receiver(url, topic, _, onBody) {
    const socket = await openSocketIo(url)
    return socket.on('message', (text: string) => onBody(Buffer.from(text))).emitWithAck('join', topic)
  },
}

async function openSocketIo(url: string): Promise<Socket> {
  // The processes of all other roles also load this file.
  const { io } = await import('socket.io-client')
  const socket = io(url, { transports: ['websocket'], forceNew: true })
  await new Promise<void>((resolve, reject) => socket.once('connect', resolve).once('connect_error', reject))
  return socket
}
