/**
 * The streamed replies that a client is reading. They share one budget for their windows, and one timer that repeats
 * their credit.
 */
import { type Credit, FEEDBACK_MS, WINDOW_BYTES } from '../../wire/frames/requests.ts'
import type { Clock } from '../base/clock.ts'
import type { ChunkReceiver, StreamedRequest } from './chunk-receiver.ts'

/** What all streams together may have under way. A node keeps only so much for one client, and drops further parts. */
const ALL_WINDOWS_BYTES = 4 * WINDOW_BYTES
const WINDOW_BYTES_MIN = 16 * 1024
/** The first window is small, since many more streams may follow in the same turn. */
const FIRST_WINDOW_BYTES = 64 * 1024

export class StreamedReplies {
  readonly #clock: Clock
  readonly #send: (request: number, credit: Credit) => void
  readonly #requests = new Map<number, StreamedRequest>()
  #cancelTimer = () => {}

  constructor(clock: Clock, send: (request: number, credit: Credit) => void) {
    this.#clock = clock
    this.#send = send
  }

  get size(): number {
    return this.#requests.size
  }

  /** Returns the stream's first window. */
  add(number: number, stream: ChunkReceiver, pending: Pick<StreamedRequest, 'setWaiting' | 'end'>): number {
    const request = {
      ...pending,
      id: `reply-${number}`,
      windowBytes: Math.min(FIRST_WINDOW_BYTES, this.#windowBytes),
      sendCredit: () => {
        request.windowBytes = this.#windowBytes
        this.#send(number, stream.credit(request.windowBytes))
      },
    }
    stream.request = request
    if (this.#requests.set(number, request).size === 1) this.#repeat()
    return request.windowBytes
  }

  delete(number: number): void {
    this.#requests.delete(number)
    if (this.#requests.size === 0) this.#cancelTimer()
  }

  sendCredit(): void {
    for (const request of this.#requests.values()) request.sendCredit()
  }

  get #windowBytes(): number {
    return Math.min(WINDOW_BYTES, Math.max(WINDOW_BYTES_MIN, Math.floor(ALL_WINDOWS_BYTES / this.#requests.size)))
  }

  #repeat(): void {
    this.#cancelTimer = this.#clock.setTimer(FEEDBACK_MS, () => {
      this.#repeat()
      this.sendCredit()
    })
  }
}
