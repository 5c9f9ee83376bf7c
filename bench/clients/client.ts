/** How the roles use a broker. Each protocol has a client, written in the way that is fastest with its library. */
import type { PublishOptions } from '../../client/index.ts'

export interface BrokerClient {
  /** Resolves when the broker has confirmed the message. Only meshmq takes options. */
  publish(topic: string, body: Buffer, options?: PublishOptions): Promise<unknown>
  /** Passes every message of the queue to `onMessage`, and acknowledges it. */
  consume(source: Source, onMessage: (body: Uint8Array) => void): Promise<void>
  /** Stores a message in the stream. Absent if that is what `publish` does. */
  append?(stream: string, topic: string, body: Buffer): Promise<unknown>
  /** Reads the stream from its first message, without acknowledgements. Absent if the broker has no streams. */
  replay?(source: StreamSource, onMessage: OnReplayed): Promise<void>
  /** Resolves when the broker has all acknowledgements. */
  settle(): Promise<unknown>
  /** Resolves with the reply. */
  request(topic: string, body: Buffer): Promise<unknown>
  /** Answers each request with its own body. */
  respond(topic: string): Promise<void>
  close(): Promise<void>
}

/** False ends the read, and a promise pauses it. */
export type OnReplayed = (body: Uint8Array) => false | Promise<unknown> | undefined

export interface StreamSource extends Pick<Source, 'topic' | 'prefetch'> {
  readonly stream: string
}

export interface Source {
  readonly topic: string
  readonly queue: string
  /** How many messages may be delivered before they are acknowledged. */
  readonly prefetch: number
  /** AMQP: each acknowledgement is for this many messages. */
  readonly ackEvery: number
}
