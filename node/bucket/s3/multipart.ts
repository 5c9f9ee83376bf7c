/**
 * Writes one object of unknown size with S3's multipart upload. One part is uploaded while the next one fills, so two
 * parts are in memory. The object appears only when the upload is completed.
 */
import { randomUUID } from 'node:crypto'
import type { Clock } from '../../../raft/index.ts'
import { BucketError } from '../store.ts'
import { bodyHeaders, succeeded } from './bodies.ts'
import type { HttpResponse } from './http.ts'
import { type Sender, TRANSFER_ATTEMPTS_MAX } from './sender.ts'
import { elementsOf, escapeXml, textOf } from './xml.ts'

export const PARTS_MAX = 10_000
const FIRST_PART_BYTES = 8 * 2 ** 20
/** With this divisor, `PARTS_MAX` parts hold about 5 TiB, and the last one stays below S3's limit of 5 GiB. */
const GROWTH_DIVISOR = 1_400
/** A stalled part is sent again early, since a node gives up a backup that is not read for a minute. */
const PART_IDLE_MS = 20_000
const ABORT_MS_MAX = 20_000
/** Metadata by which an upload recognizes its own object. */
const MARK_HEADER = 'x-amz-meta-meshmq-upload'

/** Returns the size of the part that begins at this position. S3 requires 5 MiB of each part but the last. */
export function partBytesAt(position: number): number {
  return Math.max(FIRST_PART_BYTES, Math.ceil(position / GROWTH_DIVISOR))
}

/** Await each call before the next one. Only `abort` may be called at any time. Methods reject with BucketError. */
export class MultipartUpload {
  readonly #sender: Sender
  readonly #clock: Clock
  readonly #key: string
  readonly #mark = randomUUID()
  readonly #aborter = new AbortController()
  readonly #signal: AbortSignal
  readonly #etags: string[] = []
  /** The query parameter with the upload's id. Undefined until the first part is sent. */
  #idQuery: string | undefined
  #buffers: Uint8Array[] = []
  #bufferedBytes = 0
  #position = 0
  #sending: Promise<void> = Promise.resolve()

  constructor(sender: Sender, clock: Clock, key: string, signal: AbortSignal) {
    this.#sender = sender
    this.#clock = clock
    this.#key = key
    this.#signal = AbortSignal.any([signal, this.#aborter.signal])
  }

  /** The caller must not reuse the buffer. */
  async write(bytes: Uint8Array): Promise<void> {
    for (let rest = bytes; rest.length > 0;) {
      const room = partBytesAt(this.#position) - this.#bufferedBytes
      if (room === 0) {
        await this.#startPart()
        continue
      }
      this.#buffers.push(rest.subarray(0, room))
      this.#bufferedBytes += Math.min(room, rest.length)
      rest = rest.subarray(room)
    }
  }

  /** Creates the object. Returns false if its key is taken and `replaces` is not set. The caller must then abort. */
  async complete(replaces: boolean): Promise<boolean> {
    await this.#startPart()
    await this.#sending
    // If the response to a successful attempt is lost, the next attempt finds the upload gone or the key taken.
    try {
      return (await this.#sendCompletion(replaces)) || (await this.#hasOwnObject())
    } catch (error) {
      if (await this.#hasOwnObject()) return true
      throw error
    }
  }

  /** Makes the store delete the parts. It works after the signal has aborted, too. */
  async abort(): Promise<void> {
    this.#aborter.abort()
    const isPartCut = await this.#sending.then(
      () => false,
      () => true,
    )
    if (this.#idQuery === undefined) return
    const read = (response: HttpResponse) =>
      textOf(`${response.body}`, 'Code') === 'NoSuchUpload' || succeeded(response)
    const request = { method: 'DELETE', key: this.#key, query: this.#idQuery, read } as const
    const signal = AbortSignal.timeout(ABORT_MS_MAX)
    await this.#sender.send(request, signal)
    // Amazon documents that a part which is in progress may outlast an abort, and that a further abort removes it.
    if (isPartCut) await this.#sender.send(request, signal)
  }

  async #startPart(): Promise<void> {
    await this.#sending
    if (this.#signal.aborted) throw new BucketError('the upload was aborted')
    if (this.#etags.length === PARTS_MAX) throw new BucketError(`an object cannot have more than ${PARTS_MAX} parts`)
    this.#sending = this.#sendPart(this.#buffers)
    // The next call reports a failure.
    this.#sending.catch(() => {})
    this.#position += this.#bufferedBytes
    this.#buffers = []
    this.#bufferedBytes = 0
  }

  /** A retry is safe, since a part replaces an earlier one with the same number. */
  async #sendPart(parts: readonly Uint8Array[]): Promise<void> {
    this.#idQuery ??= `uploadId=${encodeURIComponent(await this.#create())}`
    const etag = await this.#sender.send(
      {
        method: 'PUT',
        key: this.#key,
        query: `partNumber=${this.#etags.length + 1}&${this.#idQuery}`,
        headers: await bodyHeaders(this.#clock, parts),
        parts,
        idleMs: PART_IDLE_MS,
        attemptsMax: TRANSFER_ATTEMPTS_MAX,
        read: (response) => succeeded(response) && response.headers.etag,
      },
      this.#signal,
    )
    this.#etags.push(etag)
  }

  /** The signal does not interrupt this request, since nobody could abort the upload without its id. */
  #create(): Promise<string> {
    const headers = { 'Content-Type': 'application/octet-stream', 'Content-Length': '0', [MARK_HEADER]: this.#mark }
    const read = (response: HttpResponse) => succeeded(response) && textOf(`${response.body}`, 'UploadId')
    const request = { method: 'POST', key: this.#key, query: 'uploads=', headers, idleMs: PART_IDLE_MS, read } as const
    return this.#sender.send(request, new AbortController().signal)
  }

  async #sendCompletion(replaces: boolean): Promise<boolean> {
    const list = this.#etags.map(
      (etag, i) => `<Part><PartNumber>${i + 1}</PartNumber><ETag>${escapeXml(etag)}</ETag></Part>`,
    )
    const root = 'CompleteMultipartUpload'
    const parts = [Buffer.from(`<${root} xmlns="http://s3.amazonaws.com/doc/2006-03-01/">${list.join('')}</${root}>`)]
    const headers = {
      ...(await bodyHeaders(this.#clock, parts)),
      'Content-Type': 'application/xml',
      ...(!replaces && { 'If-None-Match': '*' }),
    }
    const read = ({ status, body }: HttpResponse) => {
      if (!replaces && status === 412) return 'taken'
      // Google Cloud Storage sends this code with the status 400.
      if (!replaces && (status === 501 || textOf(`${body}`, 'Code') === 'NotImplemented')) return 'noConditions'
      // S3 sends the status 200 at once, and later either the result or an error.
      return status === 200 && elementsOf(`${body}`, `${root}Result`).length > 0 ? 'done' : undefined
    }
    const result = await this.#sender.send(
      {
        method: 'POST',
        key: this.#key,
        query: this.#idQuery!,
        headers,
        parts,
        attemptsMax: TRANSFER_ATTEMPTS_MAX,
        read,
      },
      this.#signal,
    )
    return result === 'noConditions' ? this.#sendCompletion(true) : result === 'done'
  }

  #hasOwnObject(): Promise<boolean> {
    const read = ({ status, headers }: HttpResponse) => (status < 300 ? headers[MARK_HEADER] === this.#mark : undefined)
    return this.#sender.send({ method: 'HEAD', key: this.#key, read }, this.#signal).catch(() => false)
  }
}
