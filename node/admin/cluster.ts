/**
 * The HTTP routes for membership changes and other cluster operations.
 *
 *     POST /cluster/add       { "id": "n4", "url": "ws://10.0.0.4:7101", "promote": true, "timeoutMs": 30000 }
 *     POST /cluster/promote   { "id": "n4" }
 *     POST /cluster/remove    { "id": "n4", "acceptLoss": false }
 *     POST /cluster/upgrade   {}               activates the newest machine version that all members support
 *     POST /cluster/transfer  { "to": "n2" }   transfers leadership; by default to the most up-to-date member
 *
 * The response is sent when the change is committed. A follower forwards the request to the leader. If it cannot, it
 * responds with 307 and the leader's address. The `outcome` of an error says whether the change was applied: after
 * `not-applied` the request may be retried on another node.
 *
 * Any web page can send requests to loopback, so a request with an `Origin` header is rejected. The body must be
 * declared as JSON, because browsers send cross-origin JSON only after a successful preflight request.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import * as z from 'zod'
import { MeshError } from '../../wire/errors.ts'
import { isObject, parseJson } from '../../wire/guards.ts'
import type { MemberStatuses } from '../base/member-statuses.ts'
import { isDialable, MEMBER_URL_FORM, parseMemberUrl } from '../config/address.ts'
import type { MembershipOperation, OperationAnswer } from '../members/operation.ts'
import { sendError, sendJson, sendMeshError } from './answers.ts'
import { readBody } from './request-body.ts'

export interface ClusterControl {
  /**
   * Runs a cluster operation here or at the leader, or else names the leader. Before it forwards the operation, it calls
   * `check`, which throws if the caller may not run it. Rejects with MeshError.
   */
  run(operation: MembershipOperation, check: () => void): Promise<OperationAnswer>
  statuses(): Promise<MemberStatuses>
  /** The URL under which a node's peers reach it. */
  urlOf(id: string): string | undefined
}

const BODY_BYTES_MAX = 4096
const TIMEOUT_MS_DEFAULT = 30_000
const TIMEOUT_MS_MAX = 3_600_000

const id = z.string().min(1).max(63)
const url = z
  .string()
  .transform(parseMemberUrl)
  .refine((parsed) => parsed !== undefined && isDialable(parsed), `${MEMBER_URL_FORM}, port 0 or a wildcard host`)
const timeoutMs = z.int().min(1).max(TIMEOUT_MS_MAX).default(TIMEOUT_MS_DEFAULT)

const operations = {
  '/cluster/add': z.strictObject({ id, url: url.optional(), promote: z.boolean().default(false), timeoutMs }),
  '/cluster/promote': z.strictObject({ id, timeoutMs }),
  '/cluster/remove': z.strictObject({ id, acceptLoss: z.boolean().optional(), timeoutMs }),
  '/cluster/upgrade': z.strictObject({ timeoutMs }),
  '/cluster/transfer': z.strictObject({ to: id.optional(), timeoutMs }),
}

type Path = keyof typeof operations

export function isClusterPath(path: string): path is Path {
  return Object.hasOwn(operations, path)
}

export interface ChangeCaller {
  /** Throws MeshError Forbidden if the caller may not change the members. */
  check(): void
  /** Writes to the audit log. `subject` is the member that the request names, if any. */
  report(action: string, subject: string, result: string): void
}

/** Runs the cluster operation of a POST request. A redirect to the leader is not audited, since it changes nothing. */
export async function changeCluster(
  control: ClusterControl,
  path: Path,
  request: IncomingMessage,
  response: ServerResponse,
  caller: ChangeCaller,
): Promise<void> {
  const action = path.slice(1)
  let subject = ''
  try {
    caller.check()
    if (request.headers.origin !== undefined)
      throw new MeshError('Unauthorized', 'web pages may not change the cluster')
    const operation = readOperation(path, await readJson(request))
    subject = ('id' in operation ? operation.id : 'to' in operation ? operation.to : undefined) ?? ''
    const result = await control.run(operation, () => caller.check())
    if (result.done) {
      caller.report(action, subject, 'done')
      const { voters, learners, leader } = result
      return sendJson(response, 200, { voters, learners, leader })
    }
    redirectToLeader(control, path, result.leader, response)
  } catch (error) {
    if (!(error instanceof MeshError)) throw error
    caller.report(action, subject, error.code)
    sendMeshError(response, error)
  }
}

function redirectToLeader(
  control: ClusterControl,
  path: Path,
  leader: string | undefined,
  response: ServerResponse,
): void {
  const url = leader === undefined ? undefined : control.urlOf(leader)
  if (url === undefined) return sendError(response, 503, 'NoQuorum', 'no leader is known', 'not-applied')
  response.setHeader('Location', new URL(path, url.replace(/^ws/, 'http')).href)
  sendJson(response, 307, { leader: { id: leader, url } })
}

async function readJson(request: IncomingMessage): Promise<unknown> {
  if (!/^application\/json\b/i.test(request.headers['content-type'] ?? '')) {
    throw new MeshError('Validation', 'the body must be application/json')
  }
  const bytes = await readBody(request, BODY_BYTES_MAX)
  const value = parseJson(bytes.toString())
  if (value === undefined) throw new MeshError('Validation', 'the body is not valid JSON')
  return value
}

/** Reads an operation that another member has sent as JSON. Throws MeshError Validation. */
export function parseOperation(text: string): MembershipOperation {
  const value = parseJson(text)
  const { what, ...body } = isObject(value) ? value : { what: undefined }
  const path = `/cluster/${String(what)}`
  if (!isClusterPath(path)) throw new MeshError('Validation', 'the leader does not know this operation')
  return readOperation(path, body)
}

function readOperation(path: Path, body: unknown): MembershipOperation {
  switch (path) {
    case '/cluster/add':
      return { what: 'add', ...valid(operations[path], body) }
    case '/cluster/promote':
      return { what: 'promote', ...valid(operations[path], body) }
    case '/cluster/remove':
      return { what: 'remove', ...valid(operations[path], body) }
    case '/cluster/upgrade':
      return { what: 'upgrade', ...valid(operations[path], body) }
    case '/cluster/transfer': {
      const { to, timeoutMs } = valid(operations[path], body)
      return { what: 'transfer', to, timeoutMs }
    }
  }
}

function valid<T>(schema: z.ZodType<T>, body: unknown): T {
  const parsed = schema.safeParse(body)
  if (parsed.success) return parsed.data
  throw new MeshError(
    'Validation',
    parsed.error.issues.map(({ path, message }) => [...path, message].join(': ')).join('; '),
  )
}
