/** Reads a node's HTTP API for tests. */
import { request } from 'node:https'
import { buffer } from 'node:stream/consumers'
import type { NodeStatus } from '../../node/admin/source.ts'
import { eventually } from './eventually.ts'

/** The CA certificates that requests to `wss://` nodes trust, in PEM. */
export const trusted: string[] = []

/** The pause between two checks that send HTTP requests. Each request takes milliseconds of CPU time on both sides. */
export const HTTP_POLL_MS = 50

/** `url` is the node's WebSocket URL. */
export function get(url: string, path: string, headers: Record<string, string> = {}): Promise<Response> {
  return send(url, path, { headers: { connection: 'close', ...headers }, signal: AbortSignal.timeout(5_000) })
}

/** Requests the upgrade to the newest machine version from the leader at `url`. */
export function requestUpgrade(url: string, headers: Record<string, string> = {}): Promise<Response> {
  return send(url, '/cluster/upgrade', {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: '{}',
  })
}

function send(
  url: string,
  path: string,
  init: { headers: Record<string, string>; signal?: AbortSignal; method?: string; body?: string },
): Promise<Response> {
  const target = new URL(path, url.replace(/^ws/, 'http'))
  if (target.protocol === 'http:' || trusted.length === 0) return fetch(target, init)
  // `fetch` has no option for CAs.
  return new Promise((resolve, reject) => {
    const outgoing = request(target, { ...init, ca: trusted, agent: false }, (answer) => {
      buffer(answer).then((body) => resolve(new Response(body, { status: answer.statusCode! })), reject)
    })
    outgoing.on('error', reject).end(init.body)
  })
}

export async function isReady(url: string): Promise<boolean> {
  const response = await get(url, '/readyz')
  await response.arrayBuffer()
  return response.ok
}

export async function statusOf(url: string, path = '/status'): Promise<NodeStatus> {
  return (await (await get(url, path)).json()) as NodeStatus
}

/** The value of one metric without labels, or of the only series of one with labels. */
export async function metricOf(url: string, name: string): Promise<number> {
  const text = await (await get(url, '/metrics')).text()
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
