/** Reads a node's HTTP API for tests. */
import { request as requestHttp } from 'node:http'
import { request as requestHttps } from 'node:https'
import { buffer } from 'node:stream/consumers'
import type { NodeStatus } from '../../node/base/node-status.ts'
import { eventually } from './eventually.ts'

/** The CA certificates that requests to `wss://` nodes trust, in PEM. */
export const trusted: string[] = []

/** The pause between two checks that send HTTP requests. Each request takes milliseconds of CPU time on both sides. */
export const HTTP_POLL_MS = 50

const GET_TIMEOUT_MS = 5_000

/** `url` is the node's WebSocket URL. */
export function get(url: string, path: string, headers: Record<string, string> = {}): Promise<Response> {
  return send(url, path, { headers: { connection: 'close', ...headers }, signal: AbortSignal.timeout(GET_TIMEOUT_MS) })
}

/** Requests the upgrade to the newest machine version from the leader at `url`. */
export function requestUpgrade(url: string, headers: Record<string, string> = {}): Promise<Response> {
  return send(url, '/cluster/upgrade', {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: '{}',
  })
}

interface RequestParts {
  readonly headers?: Record<string, string>
  readonly signal?: AbortSignal
  readonly method?: string
  readonly body?: string
}

const targetOf = (url: string, path: string) => new URL(path, url.replace(/^ws/, 'http'))

async function send(url: string, path: string, init: RequestParts): Promise<Response> {
  if (!url.startsWith('wss:') || trusted.length === 0) return fetch(targetOf(url, path), init)
  // `fetch` has no option for CAs.
  const { status, text } = await exchange(url, path, init)
  return new Response(text, { status })
}

/** Uses Node's own HTTP client. The functions that tests poll use it too, since `fetch` needs more CPU time. */
function exchange(
  url: string,
  path: string,
  init: RequestParts = { signal: AbortSignal.timeout(GET_TIMEOUT_MS) },
): Promise<{ status: number; text: string }> {
  const request = url.startsWith('wss:') ? requestHttps : requestHttp
  return new Promise((resolve, reject) => {
    const options = { ...init, ...(trusted.length > 0 && { ca: trusted }), agent: false }
    const outgoing = request(targetOf(url, path), options, (answer) => {
      buffer(answer).then((body) => resolve({ status: answer.statusCode!, text: body.toString() }), reject)
    })
    outgoing.on('error', reject).end(init.body)
  })
}

export async function isReady(url: string): Promise<boolean> {
  return (await exchange(url, '/readyz')).status === 200
}

export async function statusOf(url: string, path = '/status'): Promise<NodeStatus> {
  return JSON.parse((await exchange(url, path)).text) as NodeStatus
}

/** The value of one metric without labels, or of the only series of one with labels. */
export async function metricOf(url: string, name: string): Promise<number> {
  const { text } = await exchange(url, '/metrics')
  const line = text.split('\n').find((each) => each.startsWith(`${name} `) || each.startsWith(`${name}{`))
  if (line === undefined) throw new Error(`no metric ${name}`)
  return Number(line.slice(line.lastIndexOf(' ')))
}

/** The leader's id, once all of these nodes name the same one. */
export function agreedLeader(urls: readonly string[]): Promise<string> {
  return eventually(
    async () => {
      const leaders = new Set((await Promise.all(urls.map((url) => statusOf(url)))).map(({ leader }) => leader))
      return leaders.size === 1 ? [...leaders][0] : undefined
    },
    { what: `the nodes at ${urls.join(', ')} agree on a leader`, pollMs: HTTP_POLL_MS },
  )
}

/**
 * Resolves with the state hash that all of these nodes share once their applied indexes are equal. Throws at once if
 * the hashes differ at the same index, since such replicas have diverged permanently.
 */
export async function agreedState(urls: readonly string[]): Promise<string> {
  const agreed = await eventually(
    async () => {
      const all = await Promise.all(urls.map((url) => statusOf(url, '/status?stateHash=1')))
      const [first] = all
      return all.every(({ appliedIndex }) => appliedIndex === first!.appliedIndex) ? all : undefined
    },
    { what: 'all nodes have applied the same entries' },
  )
  const hashes = new Set(agreed.map(({ stateHash }) => stateHash))
  const [hash] = hashes
  if (hashes.size !== 1 || hash === undefined) {
    const details = agreed.map(({ node, stateHash }) => `${node} ${stateHash}`).join(', ')
    throw new Error(`replicas differ at index ${agreed[0]!.appliedIndex}: ${details}`)
  }
  return hash
}
