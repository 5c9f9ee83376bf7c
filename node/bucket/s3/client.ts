/**
 * Implements `ObjectStore` with S3 requests. Each method validates the response, since status 200 does not prove
 * success.
 */
import { createHash } from 'node:crypto'
import type { Clock } from '../../../raft/index.ts'
import { lengthOfParts } from '../../../wire/collections/byte-parts.ts'
import { inSlices } from '../../base/time-slice.ts'
import type { ListedObject, ObjectStore } from '../store.ts'
import type { HttpResponse } from './http.ts'
import { encodeKey, type S3Options, Sender } from './sender.ts'
import { elementsOf, textOf } from './xml.ts'

interface ListedPage {
  readonly objects: readonly ListedObject[]
  readonly token: string | undefined
}

export class S3Client implements ObjectStore {
  readonly #bucket: string
  readonly #clock: Clock
  readonly #sender: Sender

  constructor(bucket: string, options: S3Options) {
    this.#bucket = bucket
    this.#clock = options.clock
    this.#sender = new Sender(bucket, options)
  }

  async put(key: string, parts: readonly Uint8Array[], signal: AbortSignal): Promise<void> {
    const md5 = createHash('md5')
    await inSlices(this.#clock, parts, (part) => md5.update(part))
    // The body needs no SHA-256 for the signature. The header Content-MD5 is signed, and the store checks the body
    // against it.
    const headers = {
      'Content-Type': 'application/octet-stream',
      'Content-Length': String(lengthOfParts(parts)),
      'Content-MD5': md5.digest('base64'),
      'X-Amz-Content-Sha256': 'UNSIGNED-PAYLOAD',
    }
    await this.#sender.send({ method: 'PUT', key, headers, parts, read: succeeded }, signal)
  }

  get(key: string, position: number, length: number, signal: AbortSignal): Promise<Uint8Array> {
    const headers = { Range: `bytes=${position}-${position + length - 1}` }
    const read = (response: HttpResponse) => rangeIn(response, position, length)
    return this.#sender.send({ method: 'GET', key, headers, responseBytes: length, read }, signal)
  }

  async copy(fromKey: string, key: string, signal: AbortSignal): Promise<void> {
    const headers = { 'Content-Length': '0', 'X-Amz-Copy-Source': `/${this.#bucket}/${encodeKey(fromKey)}` }
    const read = (response: HttpResponse) =>
      succeeded(response) && elementsOf(`${response.body}`, 'CopyObjectResult')[0]
    await this.#sender.send({ method: 'PUT', key, headers, read }, signal)
  }

  async delete(key: string, signal: AbortSignal): Promise<void> {
    // Deleting a missing object counts as success. Amazon S3 reports success for it, but other stores answer
    // `NoSuchKey`.
    const read = (response: HttpResponse) => textOf(`${response.body}`, 'Code') === 'NoSuchKey' || succeeded(response)
    await this.#sender.send({ method: 'DELETE', key, read }, signal)
  }

  async *list(prefix: string, signal: AbortSignal): AsyncIterable<readonly ListedObject[]> {
    let token: string | undefined
    do {
      const next = token === undefined ? '' : `&continuation-token=${encodeURIComponent(token)}`
      const query = `list-type=2&prefix=${encodeURIComponent(prefix)}${next}`
      const page: ListedPage = await this.#sender.send(
        { method: 'GET', key: '', query, read: (response) => pageIn(response, token) },
        signal,
      )
      yield page.objects
      token = page.token
    } while (token !== undefined)
  }

  endpoint(): string {
    return this.#sender.urlOf({ key: '' }).origin
  }
}

function succeeded({ status, body }: HttpResponse): true | undefined {
  return ((status === 200 || status === 204) && !/<(Error|html)\b/i.test(`${body}`)) || undefined
}

function rangeIn({ status, headers, body }: HttpResponse, position: number, length: number): Uint8Array | undefined {
  // The status 416 means that the requested range begins after the end of the object.
  if (status === 416) return new Uint8Array(0)
  // A server may ignore the `Range` header and send the whole object with status 200. The error page of a proxy may
  // have that status too. `ETag` and `Content-Type` tell the two cases apart.
  const isDocument = /html|xml|json/i.test(headers['content-type'] ?? '')
  const isWhole = status === 200 && !isDocument && headers.etag !== undefined && headers['content-length'] !== undefined
  if (isWhole && headers['content-range'] === undefined) return body.subarray(position, position + length)
  const [, first, total] = /^bytes (\d+)-\d+\/(\d+)$/.exec(headers['content-range'] ?? '') ?? []
  const isRight = Number(first) === position && body.length === Math.min(length, Number(total) - position)
  return status < 300 && isRight ? body : undefined
}

function pageIn({ status, headers, body }: HttpResponse, formerToken: string | undefined): ListedPage | undefined {
  const [xml] = elementsOf(`${body}`, 'ListBucketResult')
  if (status !== 200 || xml === undefined) return undefined
  const token = textOf(xml, 'IsTruncated') === 'true' ? (textOf(xml, 'NextContinuationToken') ?? '') : undefined
  if (token === '' || (token !== undefined && token === formerToken)) return undefined
  const objects = elementsOf(xml, 'Contents').map((each) => ({
    key: textOf(each, 'Key') ?? '',
    bytes: Number(textOf(each, 'Size')) || 0,
    // An object of unknown age counts as new, which protects it from the deletion of orphans.
    ageMs: Date.parse(headers.date ?? '') - Date.parse(textOf(each, 'LastModified') ?? '') || 0,
  }))
  return { objects, token }
}
