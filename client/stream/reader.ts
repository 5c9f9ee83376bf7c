/** Reads a stream page by page. The next page is fetched while the program handles the current one. */

import { MeshError } from '../../wire/errors.ts'
import type { OffsetRange } from '../../wire/model/stream.ts'
import { offsetsAfter } from '../../wire/model/stream.ts'
import { topicMatches } from '../../wire/model/topic-match.ts'
import { aborted, onAbort } from '../base/abort.ts'
import type { Settings } from '../base/connect-options.ts'
import { DONE, EndableIterator } from '../base/endable-iterator.ts'
import type { Body } from '../message/message.ts'
import type { Session } from '../session.ts'
import { type Opening, PageSource, type ReaderPage } from './page-source.ts'
import { formatPosition } from './position.ts'
import type { ReadSettings } from './read-options.ts'
import { messagesOf, type StreamMessage } from './stream-message.ts'

/**
 * The messages of a stream, for a `for await` loop. Leaving the loop ends the reader. It continues on another node when
 * its own is lost, without a gap or a repeat.
 *
 * The loop fails with `NotFound` if the stream does not exist or is deleted, with `OffsetGone` if the next messages were
 * removed, and with `Precondition` if the stream was created again or restored. A reader that follows ends when the
 * client is closed.
 */
export interface StreamReader<T = Body> extends AsyncIterableIterator<StreamMessage<T>>, AsyncDisposable {
  /**
   * Resolves with the position after the last message that the reader has returned, or with its start position if it
   * has returned none. With `from: 'new'`, the reader gets every message that is published after this call has
   * resolved.
   *
   * While the loop waits, the position also advances past the messages that the reader skips, such as those of other
   * keys. So save this position when the reader of a quiet key ends: that of its last message may be behind the
   * retention, which counts as a gap.
   */
  position(): Promise<string>
}

export class Reader<T> extends EndableIterator<StreamMessage<T>> implements StreamReader<T> {
  readonly #name: string
  readonly #read: ReadSettings
  readonly #source: PageSource
  readonly #stop = new AbortController()
  readonly #unwatch: (() => void) | undefined
  readonly #opening: Promise<Opening>
  /**
   * The prefetch of the next page of messages. Undefined before the first page is loaded. Resolves with undefined when
   * the reader has reached its end.
   */
  #ahead: Promise<ReaderPage | undefined> | undefined
  /** The pending load of a page, which concurrent calls of `next` share. */
  #filling: Promise<void> | undefined
  #messages: readonly StreamMessage<unknown>[] = []
  #taken = 0
  /** Holds the reader's current position: that of the last returned message, or the end of the last page or gap. */
  #last: { readonly position: string } | undefined
  #pageEnd: { readonly position: string } | undefined
  /** True once the program has called `position()`. The reader must then miss no message after that position. */
  #isStartKnown = false
  #isDone = false
  /** The callback `onCurrent`, until the page with the last present value has been loaded. */
  #onCurrent: ReadSettings['onCurrent']
  /** The same callback from then on, until the program has taken that page's messages. */
  #afterPage: ReadSettings['onCurrent']

  constructor(name: string, session: Session, settings: Settings, read: ReadSettings) {
    super()
    const { signal } = read
    this.#name = name
    this.#read = read
    this.#onCurrent = read.onCurrent
    this.#source = new PageSource(name, session, settings, read, this.#stop.signal)
    if (signal?.aborted) this.#stop.abort(signal.reason)
    else this.#unwatch = signal && onAbort(signal, () => this.#stop.abort(signal.reason))
    this.#opening = handled(this.#source.open())
  }

  async position(): Promise<string> {
    this.#isStartKnown = true
    const { source, resolved } = await this.#opening
    return this.#last?.position ?? formatPosition({ source, offsets: resolved })
  }

  async next(): Promise<IteratorResult<StreamMessage<T>, undefined>> {
    while (!this.#isDone) {
      if (this.#taken < this.#messages.length && !this.#stop.signal.aborted) {
        const value = this.#messages[this.#taken++] as StreamMessage<T>
        this.#last = this.#taken === this.#messages.length ? this.#pageEnd : value
        return { done: false, value }
      }
      this.#filling ??= this.#fill()
        .catch((error: unknown) => this.#fail(error))
        .finally(() => {
          this.#filling = undefined
        })
      await this.untilReturn(this.#filling)
    }
    return DONE
  }

  protected leave(): void {
    this.#end()
  }

  async #fill(): Promise<void> {
    const opening = await this.#opening
    if (this.#stop.signal.aborted) throw aborted(this.#stop.signal, 'not-applied')
    const afterPage = this.#afterPage
    this.#afterPage = undefined
    if (afterPage !== undefined) await afterPage()
    const page = await (this.#ahead ?? this.#load(opening, this.#isStartKnown ? opening.resolved : opening.offsets))
    if (page === undefined) return this.#end()
    const { gap } = page
    if (gap !== undefined) await this.#pass(gap)
    for (const range of page.incomplete ?? []) await this.#pass(range)
    const offsets = offsetsAfter(gap === undefined ? page : { offsets: page.offsets, ranges: [gap] })
    const hasReached = (ends?: readonly number[]) =>
      page.isAtEnd !== false && ends?.every((end, partition) => offsets[partition]! >= end)
    if (hasReached(opening.snapshotAt)) [this.#afterPage, this.#onCurrent] = [this.#onCurrent, undefined]
    this.#ahead = hasReached(opening.ends) ? Promise.resolve(undefined) : handled(this.#load(opening, offsets))
    const { match = [], schema } = this.#read
    let messages = messagesOf(page, opening.source, opening.idPrefix)
    if (match.length > 0) messages = messages.filter(({ topic }) => match.some((each) => topicMatches(each, topic)))
    if (schema !== undefined) await Promise.all(messages.map((each) => each.deleted || each.validate(schema)))
    this.#messages = messages
    this.#taken = 0
    this.#pageEnd = { position: formatPosition({ source: opening.source, offsets }) }
    if (this.#messages.length === 0) this.#last = this.#pageEnd
  }

  /** While `onCurrent` is due, a read has an end, so that the node does not wait for changes if there are no values. */
  #load(opening: Opening, offsets: readonly number[]): Promise<ReaderPage> {
    return this.#source.page(this.#onCurrent ? { ...opening, ends: opening.snapshotAt } : opening, offsets)
  }

  async #pass([partition, offset, count]: OffsetRange): Promise<void> {
    const { onGap } = this.#read
    if (onGap !== undefined) return void (await onGap({ partition, offset, count }))
    const where = `partition ${partition} of the stream '${this.#name}'`
    throw new MeshError('OffsetGone', `the offsets ${offset} to ${offset + count - 1} in ${where} have been removed`)
  }

  #fail(error: unknown): void {
    const isStopped = error instanceof MeshError && (error.code === 'Aborted' || error.code === 'Closed')
    const isQuiet = this.#isDone || (isStopped && this.#read.follow)
    this.#end()
    if (!isQuiet) throw error
  }

  #end(): void {
    this.#isDone = true
    this.#messages = []
    this.#unwatch?.()
    this.#stop.abort()
  }
}

/**
 * Keeps a failed prefetch from causing an unhandled rejection. The program still gets the error from the iterator's
 * `next`, unless it has left its loop.
 */
function handled<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => {})
  return promise
}
