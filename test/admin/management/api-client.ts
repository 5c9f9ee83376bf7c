/** Calls the management API of a real node. */
import { type IncomingHttpHeaders, type IncomingMessage, request } from 'node:http'
import { text } from 'node:stream/consumers'
import amqp, { type ConfirmChannel } from 'amqplib'
import type { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'

export const WITH_AMQP = { amqp: { listen: '127.0.0.1:0' } }

export interface CallOptions {
  /** `user:password`. Default `guest:guest`. Null: no Basic login. */
  readonly auth?: string | null
  readonly method?: string
  /** A path outside the management API. */
  readonly path?: string
  /** The body of the request. Anything but a string is sent as JSON. */
  readonly body?: unknown
  readonly headers?: Readonly<Record<string, string>>
}

export interface Answer {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  // biome-ignore lint/suspicious/noExplicitAny: the tests check the shape of the JSON
  readonly body: any
}

/** Resolves with the response before its body is read. `url` is the node's WebSocket URL. */
export function openApi(url: string, path: string, options: CallOptions = {}): Promise<IncomingMessage> {
  const { hostname, port } = new URL(url)
  return new Promise((resolve, reject) => {
    const target = { hostname, port, path: `/api/${path}`, agent: false }
    request({ ...target, auth: 'guest:guest', ...options }, resolve)
      .on('error', reject)
      .end(typeof options.body === 'string' ? options.body : JSON.stringify(options.body))
  })
}

export async function callApi(url: string, path: string, options?: CallOptions): Promise<Answer> {
  const response = await openApi(url, path, options)
  const body = await text(response)
  return { status: response.statusCode!, headers: response.headers, body: body === '' ? undefined : JSON.parse(body) }
}

/** The `name` of each row of a list or a page. */
export function namesOf({ body }: Answer): string[] {
  return (body.items ?? body).map(({ name }: { name: string }) => name)
}

export async function openChannel(mesh: LoopbackMesh, vhost = '/'): Promise<ConfirmChannel> {
  const connection = await amqp.connect(`amqp://127.0.0.1:${mesh.node('n1').amqpPort}/${encodeURIComponent(vhost)}`)
  return await closeAfterTest(connection).createConfirmChannel()
}
