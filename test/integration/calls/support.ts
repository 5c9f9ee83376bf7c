/** A node with users and a provider of tokens, and an HTTP client for its calls. */
import { createInterface } from 'node:readline'
import { Readable } from 'node:stream'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { IdentityProvider } from '../../support/identity-provider.ts'
import { LoopbackMesh } from '../mesh.ts'

export const HOUR_MS = 3_600_000
export const LINES = { accept: 'application/x-ndjson' }
export const JSON_TYPE = { 'content-type': 'application/json' }

type Headers = Record<string, string>

export function httpClient(url: string, common: Headers = {}) {
  const base = url.replace(/^ws/, 'http')
  const get = (path: string, headers: Headers = {}, init: RequestInit = {}) =>
    fetch(`${base}${path}`, { ...init, headers: { ...common, ...headers } })
  const post = (path: string, body: BodyInit = '1', headers: Headers = {}, signal?: AbortSignal) =>
    get(path, { ...JSON_TYPE, ...headers }, { method: 'POST', body, ...(signal && { signal }) })
  const send = async (path: string, body?: BodyInit) => ((await (await post(path, body)).json()) as { id: string }).id
  return { get, post, send }
}

/** The status and the JSON of a response. */
// biome-ignore lint/suspicious/noExplicitAny: a test reads any field
export async function read(responding: Response | Promise<Response>): Promise<[number, any]> {
  const response = await responding
  return [response.status, await response.json()]
}

export async function* linesOf(response: Response) {
  for await (const line of createInterface(Readable.fromWeb(response.body as never))) yield JSON.parse(line)
}

export async function startSecured(options = {}) {
  const provider = await IdentityProvider.start()
  const mesh = closeAfterTest(
    await LoopbackMesh.start({ tokens: ['master'], issuers: provider.issuers, ...options }, 1),
  )
  const root = await mesh.client('n1', { token: 'master', logger: false })
  const withToken = (token: string) => httpClient(mesh.url('n1'), { authorization: `Bearer ${token}` })
  await root.queue('jobs').declare({ results: { ttlMs: HOUR_MS }, maxAttempts: 1 })
  return { mesh, root, withToken, http: withToken('master'), as: (sub: string) => withToken(provider.token({ sub })) }
}

export const soldOut = () => Object.assign(new Error('sold out'), { code: 'SOLD_OUT', data: { left: 0 } })
