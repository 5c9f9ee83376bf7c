/**
 * Decides which requests of a connection may join a shared pipeline (shared-pipelines.ts), and sends such pipelines.
 */

import type { RawClient } from '../../../../client/raw/index.ts'
import { type ErrorCode, MeshError } from '../../../../wire/errors.ts'
import { errorOf } from '../../../redis-keyspace/base/errors.ts'
import { validNameOf } from '../../../redis-keyspace/base/names.ts'
import { Aggregate, ErrorReply, type Reply } from '../../../redis-keyspace/base/replies.ts'
import type { Connection, PlannedCommand, Request } from '../command.ts'
import { denialOf } from '../permissions.ts'
import { Router, rawCommandOf } from '../resident/router.ts'
import { replyOf } from './answers.ts'
import { attempt } from './attempt.ts'
import { Planner } from './planner.ts'
import { Reads } from './reads.ts'
import type { SharedListener, SharedOutcome } from './shared-pipelines.ts'

/** A connection with more waiting requests or bytes than this sends its own pipeline. */
const REQUESTS_MAX = 16
const BYTES_MAX = 16 * 1024
/** The error codes that mean that the cluster is unavailable, and not that one of the commands is at fault. */
const UNAVAILABLE: readonly ErrorCode[] = ['NoQuorum', 'Timeout']

export class Sharing {
  /**
   * Whether the connection's last command has failed. The connection then stays out of shared pipelines, where another
   * failure would delay the other connections.
   */
  hasFailed = false
  readonly #connection: Connection
  readonly #signal: AbortSignal

  constructor(connection: Connection, signal: AbortSignal) {
    this.#connection = connection
    this.#signal = signal
  }

  /** Tries to add the requests to a shared pipeline. Returns false if that fails, and then never calls the listener. */
  pipeline(raw: RawClient, requests: readonly Request[], listener: SharedListener): boolean {
    if (!requests.some(mayWrite) || !this.#mayShare(requests)) return false
    const connection = this.#connection
    const { session } = raw
    const [router, routed, names] = [new Router(connection), [] as Request[], [] as string[]]
    let writes = false
    for (const request of requests) {
      if (!isPlain(request)) return false
      if (router.isResident(request, false)) {
        writes ||= request.command!.resident!.writes
        routed.push(residentRequest(connection, session, [request], false))
        continue
      }
      const name = this.#writtenKey(request)
      if (name === undefined || this.hasFailed) return false
      // Keep a forbidden request out of shared pipelines, so that the audit log names the right client.
      if (!connection.services.host.may(session, 'queues', name) && denialOf(connection, request)) return false
      writes = true
      routed.push(request)
      names.push(name)
    }
    if (writes) this.#join(raw, routed, names, listener)
    return writes
  }

  /**
   * Sends an EXEC without watched keys through a shared pipeline, as a single request. Returns undefined if the EXEC
   * does not qualify: all its commands must run on in-memory keys, and at least one must write.
   */
  transaction(raw: RawClient, requests: readonly Request[]): Promise<readonly Reply[] | undefined> | undefined {
    const router = new Router(this.#connection)
    const writes = requests.some(({ command }) => command!.resident?.writes)
    if (!writes || !this.#mayShare(requests) || !requests.every((each) => router.isResident(each, true)))
      return undefined
    const exec = residentRequest(this.#connection, raw.session, requests, true)
    return new Promise((resolve, reject) => this.#join(raw, [exec], [], { resolve, reject }))
  }

  /** Makes one attempt to apply a batch (transaction-batch.ts). Returns the replies to its first requests, if any. */
  async batch(raw: RawClient, batch: readonly Request[]): Promise<readonly Reply[]> {
    const { replies, failure } = await this.#send(raw, batch, 'pipeline')
    if (failure?.error !== undefined) throw failure.error
    return replies
  }

  /**
   * Returns the keys that simple writes such as INCR change, among the first `REQUESTS_MAX` requests. Other writers may
   * already be queued for these keys (key-wait-queues.ts).
   */
  writtenKeys(requests: readonly Request[]): string[] {
    return requests.slice(0, REQUESTS_MAX).flatMap((request) => this.#writtenKey(request) ?? [])
  }

  #writtenKey({ command, args }: Request): string | undefined {
    return (command as PlannedCommand).mayShare?.(args) ? validNameOf(args[1]!, this.#connection.database) : undefined
  }

  #mayShare(requests: readonly Request[]): boolean {
    if (this.#connection.services.connections.size === 1) return false
    return requests.length <= REQUESTS_MAX && bytesOf(requests) <= BYTES_MAX
  }

  #join(raw: RawClient, requests: readonly Request[], names: readonly string[], listener: SharedListener): void {
    const { services, login, database } = this.#connection
    const send = (all: readonly Request[]) => this.#send(raw, all, 'shared')
    // For database 0, use the credentials id itself as the map key, to avoid hashing a new string per command.
    const group = database === 0 ? login.credentialsId : `${database} ${login.credentialsId}`
    services.sharedPipelines.join(group, { session: raw.session, requests, names, listener, send })
  }

  /** Makes one attempt to apply the requests. Those of other connections are sent through this one's session too. */
  async #send(raw: RawClient, requests: readonly Request[], kind: 'pipeline' | 'shared'): Promise<SharedOutcome> {
    const connection = this.#connection
    const plan = new Planner(connection, new Reads(connection, raw.session), requests, kind)
    try {
      const { applied, stopped, stop } = await attempt(raw, plan, this.#signal)
      const replies: Reply[] = []
      for (const step of applied) {
        const answer = replyOf(connection, step)
        const reply = (answer instanceof Promise ? await answer : answer) as Reply
        // Merged commands have a sequence of replies, one for each.
        if (reply instanceof Aggregate && reply.kind === 'sequence') replies.push(...reply.items)
        else for (let left = step.count; left > 0; left--) replies.push(reply)
      }
      if (stop === undefined || 'unmet' in stop) return { replies }
      // A key of this command must first be moved into memory. The command's connection retries in a pipeline of its
      // own, so that the other connections need not wait.
      if (!(stop instanceof ErrorReply)) return { replies, failure: { count: stopped!.count } }
      // A command was rejected, which ends the pipeline. Each connection now resends its remaining commands separately,
      // since they may be rejected too (such as more pushes to a full list). If the rejected operation was merged from
      // several commands, these are resent as well, since there may be room for some of them.
      return { replies: stopped!.count > 1 ? replies : [...replies, stop], failure: { count: requests.length } }
    } catch (thrown) {
      const count = plan.requestCount
      const isUnavailable = thrown instanceof MeshError && UNAVAILABLE.includes(thrown.code)
      if (isUnavailable) return { replies: new Array<Reply>(count).fill(errorOf(thrown)) }
      const isRejected = thrown instanceof MeshError || thrown instanceof ErrorReply
      return { replies: [], failure: { count, error: isRejected ? undefined : thrown } }
    } finally {
      connection.load.end()
    }
  }
}

/** Whether the request is a command on keys that neither blocks nor pops, so that nothing is left to do after its result. */
export function isPlain({ command }: Request): boolean {
  return 'plan' in command! && !command.flags?.includes('blocking') && !command.isPop
}

function mayWrite({ command }: Request): boolean {
  return command!.resident?.writes === true || (command as PlannedCommand).mayShare !== undefined
}

/** Returns one request for commands on in-memory keys: those of an EXEC, or a single command. */
export function residentRequest(
  connection: Connection,
  session: number,
  requests: readonly Request[],
  isExec: boolean,
): Request {
  const commands = requests.map(({ args }) => rawCommandOf(connection, args))
  const writes = requests.some(({ command }) => command!.resident!.writes)
  // The flags of the first command, such as `blocking`, do not apply to a transaction.
  const command = isExec ? connection.services.commands.get('EXEC') : requests[0]!.command
  return { command, args: requests[0]!.args, bytes: bytesOf(requests), shared: { commands, session, isExec, writes } }
}

function bytesOf(requests: readonly Request[]): number {
  return requests.reduce((sum, { bytes }) => sum + bytes, 0)
}
