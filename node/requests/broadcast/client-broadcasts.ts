/** Serves the broadcasts and the listeners of one SDK client. The listeners end when the client's socket closes. */
import { queueFlush } from '../../../client/ws/flush-queue.ts'
import { withoutOverhead } from '../../../client/ws/frame-writer.ts'
import { MeshError } from '../../../wire/errors.ts'
import { FrameKind } from '../../../wire/frame.ts'
import { type BroadcastCall, type BroadcastNotice, broadcastRowBytes } from '../../../wire/frames/broadcast.ts'
import { encodeRowFrame } from '../../../wire/frames/rows.ts'
import { splitIntoFrames } from '../../../wire/frames/split.ts'
import { limits } from '../../../wire/limits.ts'
import { checkPattern, checkTopic } from '../../../wire/model/name-checks.ts'
import { topicMatches } from '../../../wire/model/topic-match.ts'
import type { BroadcastListener, ListenerBatch, ListeningClient } from '../../base/broadcast-listener.ts'
import type { ClientSession } from '../../gateway/client-session.ts'
import type { Broadcasts } from './broadcasts.ts'

export class ClientBroadcasts implements ListeningClient {
  readonly #session: ClientSession
  readonly #broadcasts: Broadcasts
  readonly #unlisten = new Map<number, () => void>()
  /** The number of messages that each listener has missed since the client was last notified. */
  readonly #missed = new Map<number, number>()
  readonly #notices: BroadcastNotice[] = []
  #isPaused = false

  constructor(session: ClientSession, broadcasts: Broadcasts) {
    this.#session = session
    this.#broadcasts = broadcasts
    session.socket.onDrain(() => this.#reportMissed())
    session.socket.onClose(() => {
      for (const unlisten of this.#unlisten.values()) unlisten()
      broadcasts.release(this)
    })
  }

  handle(call: BroadcastCall): void {
    const number = call[1]
    try {
      if (call[0] === 'send') return this.#send(number, call[2], call[3])
      this.#unlisten.get(number)?.()
      this.#unlisten.delete(number)
      this.#missed.delete(number)
      if (call[0] === 'listen') this.#listen(number, call[2])
      this.#tell(['done', number, 0])
    } catch (error) {
      if (!(error instanceof MeshError)) throw error
      this.#tell(['failed', number, error.code, error.message])
    }
  }

  #send(call: number, topic: string, message: Uint8Array): void {
    checkTopic(topic)
    this.#session.require('publish', topic)
    if (message.length > limits.smallMessageBytesMax) {
      throw new MeshError('PayloadTooLarge', `a broadcast may have ${limits.smallMessageBytesMax} bytes`)
    }
    void this.#broadcasts.send(topic, false, message, this).then((count) => this.#tell(['done', call, count]))
    if (this.#broadcasts.isFullFor(this) && !this.#isPaused) this.#pauseUntilRoom()
  }

  #pauseUntilRoom(): void {
    const setPaused = (isPaused: boolean) => {
      this.#isPaused = isPaused
      this.#session.input.setBroadcastsFull(isPaused)
    }
    setPaused(true)
    this.#broadcasts.onRoom(() => setPaused(false))
  }

  mayRead(topic: string): boolean {
    return this.#session.may('subscribe', topic)
  }

  get isCongested(): boolean {
    return this.#session.congested
  }

  deliver(batch: ListenerBatch, listeners: readonly BroadcastListener[]): boolean {
    const session = this.#session
    // Only a batch of one message can be too large.
    if (session.congested || batch.rows[0]![1][2].length > session.broadcastBytesMax) return false
    this.#reportMissed()
    this.#flush()
    batch.encoded ??= withoutOverhead(
      encodeRowFrame(
        FrameKind.heard,
        batch.rows.map(([i, [topic, , message]]) => ['message', listeners[i]!.number!, topic, message]),
      ),
    )
    session.pushShared(batch.encoded as Uint8Array)
    return true
  }

  #listen(number: number, pattern: string): void {
    const session = this.#session
    checkPattern(pattern)
    if (!session.may('subscribe', pattern)) session.audit.rejected({ action: 'listen', subject: pattern }, 'Forbidden')
    session.require('subscribe', pattern)
    if (this.#unlisten.size >= limits.listenersPerSessionMax) {
      throw new MeshError('LimitExceeded', `the client has ${limits.listenersPerSessionMax} listeners already`)
    }
    const missed = (count: number) => {
      this.#missed.set(number, (this.#missed.get(number) ?? 0) + count)
      this.#reportMissed()
    }
    const matches = /[*#]/.test(pattern) ? (topic: string) => topicMatches(pattern, topic) : undefined
    const name = matches === undefined ? pattern : `topic ${pattern}`
    const kind = matches === undefined ? 'channel' : 'pattern'
    // `orders.#` also matches `orders`.
    const [prefix] = pattern.split(/\.?[*#]/, 1)
    if (session.socket.open)
      this.#unlisten.set(
        number,
        this.#broadcasts.listen({ kind, name, user: session.principal, matches, prefix, number, client: this, missed }),
      )
  }

  #reportMissed(): void {
    if (this.#missed.size === 0 || this.#session.congested) return
    for (const [listener, count] of this.#missed) this.#tell(['missed', listener, count])
    this.#missed.clear()
  }

  #tell(notice: BroadcastNotice): void {
    if (this.#notices.push(notice) === 1) queueFlush(() => this.#flush())
  }

  #flush(): void {
    if (this.#notices.length === 0) return
    for (const rows of splitIntoFrames(this.#notices.splice(0), broadcastRowBytes))
      this.#session.push(encodeRowFrame(FrameKind.heard, rows))
  }
}
