/** The channels and patterns that one connection has subscribed to. */

import type { BroadcastListener, ListenerBatch, ListeningClient } from '../../../base/broadcast-listener.ts'
import { literalPrefixOf, matchesGlob } from '../../../redis-keyspace/base/glob.ts'
import { bytesOfName, channelOf, textOfName } from '../../../redis-keyspace/base/names.ts'
import { Aggregate, type Reply } from '../../../redis-keyspace/base/replies.ts'
import type { AdapterHost } from '../../shared/adapter.ts'
import type { ListenerKind } from '../../shared/broadcasts.ts'
import { COPIED_BYTES_MAX, SharedReplies } from '../codec/writer.ts'
import { stringOf } from '../mapping.ts'
import { KEY_EVENT_CHANNELS, type KeyEvents } from './key-events.ts'

interface Sources {
  readonly host: AdapterHost
  readonly keyEvents: KeyEvents
}

const PUSHES = { channel: 'message', shard: 'smessage', pattern: 'pmessage' } as const
export const GLOB = 'glob '

/** The estimated heap of a subscription. Its name is kept as bytes, as text, and escaped. */
export const subscriptionBytesOf = (name: Buffer): number => 1_000 + 5 * name.length

/** Below this size, converting a message again is cheaper than remembering the result. */
const SHARED_BYTES_MIN = 1024
const payloads = new WeakMap<Uint8Array, Uint8Array>()

/** Converts a large message once for all its subscribers. */
function payloadOf(message: Uint8Array): Uint8Array {
  if (message.length < SHARED_BYTES_MIN) return stringOf(message)
  return payloads.getOrInsertComputed(message, stringOf)
}

interface Subscription extends BroadcastListener {
  /** The channel or pattern as the client has sent it. */
  readonly bytes: Buffer
}

function pushOf({ kind, bytes }: Subscription, channel: string, payload: Uint8Array): Reply {
  const names = kind === 'pattern' ? [bytes, bytesOfName(channel)] : [bytes]
  return new Aggregate('push', [PUSHES[kind], ...names, payload])
}

export interface Subscriber {
  /** The version of RESP that the connection speaks. */
  version(): 2 | 3
  /** Whether the subscriber's user may receive the channel's messages. */
  may(channel: string): boolean
  /** Whether the subscriber's user may see the key, and so may receive its events. */
  maySee(name: string): boolean
  /** `payload` is the reply's message, or its whole encoding. It is the same object for all subscribers. */
  push(reply: Reply, payload: Uint8Array): void
  /** Closes the subscriber's connection. Redis has no other way to tell a subscriber that it has missed messages. */
  drop(reason: string): void
}

export class Subscriptions implements ListeningClient {
  heapBytes = 0
  readonly #services: Sources
  readonly #subscriber: Subscriber
  /** For each subscription, the function that ends it. The key is the channel or pattern, decoded as Latin-1. */
  readonly #all: Record<ListenerKind, Map<string, () => void>> = {
    channel: new Map(),
    shard: new Map(),
    pattern: new Map(),
  }

  constructor(services: Sources, subscriber: Subscriber) {
    this.#services = services
    this.#subscriber = subscriber
  }

  get size(): number {
    return this.countFor('channel') + this.countFor('shard')
  }

  /** The count that the replies to SUBSCRIBE and UNSUBSCRIBE report. Channels and patterns count together. */
  countFor(kind: ListenerKind): number {
    const { channel, shard, pattern } = this.#all
    return kind === 'shard' ? shard.size : channel.size + pattern.size
  }

  /** The number of subscriptions of this kind that the connection would have after subscribing to the names. */
  countWith(kind: ListenerKind, names: readonly Buffer[]): number {
    return new Set([...this.#all[kind].keys(), ...names.map((name) => name.toString('latin1'))]).size
  }

  list(kind: ListenerKind): Buffer[] {
    return Array.from(this.#all[kind].keys(), (text) => Buffer.from(text, 'latin1'))
  }

  /** Throws MeshError if the node refuses the listener. */
  add(kind: ListenerKind, bytes: Buffer, user: string): void {
    const text = bytes.toString('latin1')
    if (this.#all[kind].has(text)) return
    const [own, subscriber] = [Buffer.from(bytes), this.#subscriber]
    const isPattern = kind === 'pattern'
    const subscription: Subscription = {
      bytes: own,
      kind,
      name: isPattern ? GLOB + text : channelOf(own),
      user,
      matches: isPattern ? (channel) => matchesGlob(text, textOfName(channel)) : undefined,
      prefix: isPattern ? /^[^\x80-\xff]*/.exec(literalPrefixOf(text))![0] : undefined,
      client: this,
      missed: () => subscriber.drop('a subscriber may have missed messages of another node'),
    }
    const unlisten = this.#services.host.broadcasts.listen(subscription)
    const unlistenToKeys = kind === 'shard' ? undefined : this.#listenToKeys(own, isPattern)
    this.heapBytes += subscriptionBytesOf(own)
    this.#all[kind].set(text, () => {
      this.heapBytes -= subscriptionBytesOf(own)
      unlisten()
      unlistenToKeys?.()
    })
  }

  mayRead(channel: string): boolean {
    return this.#subscriber.may(channel)
  }

  /** Small messages are encoded once for all subscribers. A large one is not copied, and only gets a head for each. */
  deliver(batch: ListenerBatch, listeners: readonly Subscription[]): boolean {
    const subscriber = this.#subscriber
    if (batch.encoded === undefined && batch.rows.every(([, [, , message]]) => message.length <= COPIED_BYTES_MAX)) {
      const pushes = batch.rows.map(([i, [channel, , message]]) => pushOf(listeners[i]!, channel, payloadOf(message)))
      batch.encoded = new SharedReplies(pushes)
    }
    if (batch.encoded instanceof SharedReplies) {
      subscriber.push(batch.encoded, batch.encoded.bytesFor(subscriber.version()))
      return true
    }
    for (const [i, [channel, , message]] of batch.rows) {
      const payload = payloadOf(message)
      // A push may have disconnected the subscriber.
      if (this.size > 0) subscriber.push(pushOf(listeners[i]!, channel, payload), payload)
    }
    return true
  }

  /** Events are always on, so only a subscription that asks for them by name gets them, and `PSUBSCRIBE *` does not. */
  #listenToKeys(name: Buffer, isPattern: boolean): (() => void) | undefined {
    const text = name.toString('latin1')
    if (!text.startsWith('__key')) return undefined
    const channels = KEY_EVENT_CHANNELS.filter((each) =>
      isPattern ? matchesGlob(name, Buffer.from(each)) : each === text,
    )
    if (channels.length === 0) return undefined
    const subscriber = this.#subscriber
    const start = isPattern ? [PUSHES.pattern, name] : [PUSHES.channel]
    return this.#services.keyEvents.listen({
      channels: new Set(channels),
      deliver(channel, key, keyName) {
        if (subscriber.maySee(keyName)) subscriber.push(new Aggregate('push', [...start, channel, key]), key)
      },
      missed: () => subscriber.drop('a subscriber has missed events of keys'),
    })
  }

  remove(kind: ListenerKind, bytes: Buffer): void {
    const text = bytes.toString('latin1')
    this.#all[kind].get(text)?.()
    this.#all[kind].delete(text)
  }

  clear(): void {
    for (const all of Object.values(this.#all)) {
      for (const unlisten of all.values()) unlisten()
      all.clear()
    }
  }
}
