/**
 * Passes on what workers publish to the `reply_to` of a request. That address has the request's token, so a single reply
 * works through any node. The chunks of a stream work through any connection to the node that has delivered the request.
 */
import { type RawClient, readThrown } from '../../../../client/raw/index.ts'
import { limits } from '../../../../wire/limits.ts'
import { type ReportedError, reportedError } from '../mapping/reported.ts'
import { readReplyAddress } from '../mapping/request-names.ts'
import type { RequestMemory } from '../request-memory.ts'
import type { Publication } from './publisher.ts'
import type { ReplyStream } from './reply-stream.ts'

export interface ReplyStreams {
  readonly node: string
  /** The streams of this node's workers that take further chunks, by their requests' tokens. */
  readonly open: Map<string, ReplyStream>
}

export class WorkerReplies {
  readonly #raw: RawClient
  readonly #streams: ReplyStreams
  readonly #memory: RequestMemory

  constructor(raw: RawClient, streams: ReplyStreams, memory: RequestMemory) {
    this.#raw = raw
    this.#streams = streams
    this.#memory = memory
  }

  /**
   * Calls `confirm` when the reply is on its way, or was dropped. Before that, it calls `unread` for a chunk that nobody
   * will read. A reply that breaks a rule fails its request, and not the channel, which has other requests too.
   */
  pass({ method, content, properties, bytes }: Publication, confirm: () => void, unread: () => void): void {
    const { token, node } = readReplyAddress(method.routingKey)
    const isChunk = properties.type === 'chunk'
    const stream = node === undefined ? undefined : this.#streams.open.get(token)
    const error =
      properties.type === 'error' && bytes.length <= limits.smallMessageBytesMax
        ? reportedError(content.body, properties)
        : this.#problemOf(bytes, isChunk, node)
    if (stream !== undefined && error === undefined && (isChunk || content.body.length > 0)) {
      stream.push(bytes, this.#memory, confirm)
      if (!isChunk) stream.end()
      return
    }
    if (node === this.#streams.node) stream?.end(error)
    else if (error === undefined) this.#raw.answer([token, bytes])
    else failRequest(this.#raw, token, error)
    if (isChunk) unread()
    confirm()
  }

  #problemOf({ length }: Uint8Array, isChunk: boolean, node: string | undefined): { message: string } | undefined {
    const most = limits.smallMessageBytesMax
    const problem = (reason: string) => ({ message: `the reply cannot be sent: ${reason}` })
    if (length > most) return problem(`the message has ${length} bytes, above the limit of ${most}`)
    if (node === undefined) return isChunk ? problem('it is a stream, which only requestStream can read') : undefined
    if (node === this.#streams.node) return undefined
    return problem('the reply to a stream must go through the node that has delivered the request')
  }
}

/** Fails a request with `Remote`. */
export function failRequest(raw: RawClient, token: string, error: Partial<ReportedError>): void {
  const { text, info } = readThrown(error)
  raw.answer([token, null, text, info])
}
