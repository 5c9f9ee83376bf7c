/** Encodes the answer to the SDK's query `readStream`. Its value is a `StreamPage`, with the messages as one deliver frame. */
import { releaseBuffer } from '../../../wire/collections/buffer-pool.ts'
import { type ByteParts, joinParts, lengthOfParts } from '../../../wire/collections/byte-parts.ts'
import { FrameKind } from '../../../wire/frame.ts'
import { encodeDeliverFrame } from '../../../wire/frames/deliver.ts'
import type { CursorPage } from '../../../wire/frames/partition-page.ts'
import { encodeSessionFrame } from '../../../wire/frames/session.ts'
import type { StreamPage } from '../../../wire/model/stream.ts'
import { encode, encodeEndingWith } from '../../../wire/values/msgpack.ts'
import { isCopiedWhenSent } from '../../net/frame-socket.ts'

const NO_BYTES = new Uint8Array(0)

/** One page, for any number of readers. Only the id of the query is encoded for each of them. */
export class PageAnswer {
  /** The size of the messages. */
  readonly bytes: number
  readonly #fields: StreamPage
  readonly #messages: ByteParts
  /** The encoded value without `pushesNext`, and with it. */
  readonly #values: (ByteParts | undefined)[] = []

  /** The messages are copied only for several readers, since each socket would otherwise gather them again. */
  constructor({ messages, buffer: _, isLossAccepted: __, ...fields }: CursorPage, isShared = false) {
    const parts = messages.length === 0 ? [] : encodeDeliverFrame(0, 0, 0, messages)
    this.bytes = lengthOfParts(parts)
    this.#fields = fields
    this.#messages = isShared && parts.length > 0 ? [joinParts(parts)] : parts
  }

  encode(id: number, pushesNext = false): ByteParts {
    // The value is the last field, and null takes one byte.
    const head = encodeSessionFrame(FrameKind.answer, { id, value: null }).subarray(0, -1)
    const form = Number(pushesNext)
    this.#values[form] ??= this.#encodeValue(pushesNext)
    return [head, ...this.#values[form]]
  }

  #encodeValue(pushesNext: boolean): ByteParts {
    const value: StreamPage = { ...this.#fields, ...(pushesNext && { pushesNext }) }
    return this.bytes === 0 ? [encode(value)] : encodeEndingWith({ ...value, messages: NO_BYTES }, this.#messages)
  }
}

/** Lets the page's buffer be reused, unless the socket still refers to it. Call it when the answer has been sent. */
export function releasePage({ messages, buffer }: CursorPage): void {
  if (buffer !== undefined && messages.every(({ message }) => isCopiedWhenSent(message))) releaseBuffer(buffer)
}
