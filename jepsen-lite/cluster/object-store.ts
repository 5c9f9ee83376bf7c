/**
 * A small S3-compatible store in memory, on loopback, whose faults can be switched on. It has the bucket `BUCKET`, and
 * checks no signature.
 */
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { buffer } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import type { FaultyStore, StoreFault } from '../nemesis.ts'

export const BUCKET = 'meshmq'
const SLOW_MS = 4_000
const ERROR_CODES: Readonly<Record<string, string>> = { 403: 'AccessDenied', 404: 'NoSuchKey', 503: 'SlowDown' }

interface Reply {
  readonly status: number
  readonly body: Buffer
  readonly range?: string
}

export class MemoryObjectStore implements FaultyStore {
  fault: StoreFault | undefined
  faultyRequests = 0
  readonly objects = new Map<string, { readonly body: Buffer; readonly writtenAt: Date }>()
  readonly #server = createServer((request, response) => this.#serve(request, response).catch(() => response.destroy()))

  static async start(): Promise<MemoryObjectStore> {
    const store = new MemoryObjectStore()
    await once(store.#server.listen(0, '127.0.0.1'), 'listening')
    return store
  }

  /** Returns the node option `bucket`, with which nodes evict every offloaded segment. Writes dummy credentials. */
  nodeOption(folder: string): { endpoint: string; credentialsFile: string; localBytes: number } {
    const credentialsFile = path.resolve(folder, 'bucket-credentials')
    writeFileSync(credentialsFile, 'aws_access_key_id = dummy\naws_secret_access_key = dummysecret\n')
    return {
      endpoint: `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`,
      credentialsFile,
      localBytes: 0,
    }
  }

  async close(): Promise<void> {
    this.#server.close()
    this.#server.closeAllConnections()
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const sent = await buffer(request)
    const { fault } = this
    if (fault !== undefined) this.faultyRequests++
    if (fault === 'down') return void response.destroy()
    if (fault === 'slow') await sleep(SLOW_MS, undefined, { ref: false })
    const code = ERROR_CODES[fault ?? '']
    const { status, body, range } = code
      ? failure(Number(fault), code)
      : this.#replyTo(request, fault === 'truncated uploads' ? halfOf(sent) : sent)
    response.writeHead(status, { 'Content-Length': body.length, ...(range && { 'Content-Range': range }) })
    if (fault === 'truncated responses' && body.length > 0) response.write(halfOf(body), () => response.destroy())
    else response.end(body)
  }

  #replyTo({ method, url = '', headers }: IncomingMessage, sent: Buffer): Reply {
    const { pathname, searchParams } = new URL(url, 'http://store')
    if (!pathname.startsWith(`/${BUCKET}/`)) return failure(404, 'NoSuchBucket')
    const keyOf = (target: string) => decodeURIComponent(target.slice(BUCKET.length + 2))
    const key = keyOf(pathname)
    if (key === '') return this.#list(searchParams.get('prefix') ?? '')
    if (method === 'DELETE') {
      this.objects.delete(key)
      return document(204, '')
    }
    const source = method === 'PUT' ? (headers['x-amz-copy-source'] as string | undefined) : pathname
    const body = source === undefined ? sent : this.objects.get(keyOf(source))?.body
    if (body === undefined) return failure(404, 'NoSuchKey')
    if (method === 'GET') return rangeOf(body, headers.range ?? '')
    this.objects.set(key, { body, writtenAt: new Date() })
    return document(200, source === undefined ? '' : '<CopyObjectResult></CopyObjectResult>')
  }

  #list(prefix: string): Reply {
    const rows = [...this.objects]
      .filter(([key]) => key.startsWith(prefix))
      .map(
        ([key, { body, writtenAt }]) =>
          `<Contents><Key>${key}</Key><Size>${body.length}</Size><LastModified>${writtenAt.toISOString()}</LastModified></Contents>`,
      )
    return document(200, `<ListBucketResult><IsTruncated>false</IsTruncated>${rows.join('')}</ListBucketResult>`)
  }
}

function rangeOf(object: Buffer, header: string): Reply {
  const [first = 0, last = object.length] = header.match(/\d+/g)?.map(Number) ?? []
  const body = object.subarray(first, last + 1)
  if (body.length === 0) return failure(416, 'InvalidRange')
  return { status: 206, body, range: `bytes ${first}-${first + body.length - 1}/${object.length}` }
}

function halfOf(bytes: Buffer): Buffer {
  return bytes.subarray(0, bytes.length >> 1)
}

function failure(status: number, code: string): Reply {
  return document(status, `<Error><Code>${code}</Code></Error>`)
}

function document(status: number, xml: string): Reply {
  return { status, body: Buffer.from(xml) }
}
