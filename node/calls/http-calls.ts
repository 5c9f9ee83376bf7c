/**
 * The HTTP routes that call services (request.ts), and send and follow jobs (jobs.ts). Each is a call of an in-process
 * SDK client that is logged in as the caller, so permissions, quotas and the customers' view apply as to any session.
 */
import type { Client } from '../../client/index.ts'
import { type ErrorCode, MeshError } from '../../wire/errors.ts'
import { topicProblem } from '../../wire/model/names.ts'
import { hasClaims } from '../../wire/model/permissions/principal.ts'
import { errorFieldsOf } from '../adapters/shared/call-errors.ts'
import { type CallRoutes, type Exchange, readName, setChallenge } from '../admin/index.ts'
import { identityOf, type User } from '../auth/access.ts'
import { addTo } from '../base/memory-budget.ts'
import { Call, type CallOptions } from './call.ts'
import { statusOfCall } from './errors.ts'
import { jobRoute, sendRoute } from './jobs.ts'
import { requestRoute } from './request.ts'
import { checkParameters, type Route } from './route.ts'

/**
 * The memory of all open calls on a node. An identity's calls to one service or queue get at most half of what all other
 * calls leave, so that one that hangs does not stop them. All its calls get three quarters, and a customer's half.
 */
export const OPEN_BYTES_MAX = 256 * 1024 * 1024
/** What an open call counts besides its headers and its body. */
const CALL_BYTES = 16 * 1024
/** How long a stopping node waits for its calls to reach the cluster, and later for their responses to be read. */
const STOP_STEP_MS = 1_000

export const routes: ReadonlyMap<string, Route> = new Map([
  ['request', requestRoute],
  ['send', sendRoute],
  ['job', jobRoute],
])

export interface HttpCallsOptions extends CallOptions {
  /** Runs `use` with a client that is logged in as the user. `sendsJob` tells that the user may follow that job later. */
  actAs<T>(user: User, use: (client: Client) => Promise<T>, sendsJob: boolean): Promise<T>
  /** Counts a job that was rejected before it was sent to the cluster. */
  countRefused(code: ErrorCode): void
  /** The pattern of the topic's responders, so that a service with many topics counts as one. */
  serviceOf(topic: string): string
  readonly openBytesMax?: number
}

export class HttpCalls implements CallRoutes {
  readonly #options: HttpCallsOptions
  /** Each open call, and what tells its route of a stop. */
  readonly #open = new Map<Call, AbortController>()
  readonly #unsubmitted = new Set<Promise<void>>()
  readonly #ofIdentity = new Map<string, number>()
  readonly #ofTarget = new Map<string, number>()
  #bytes = 0
  #isStopping = false
  #isDraining = false

  constructor(options: HttpCallsOptions) {
    this.#options = options
  }

  methodOf(path: string): string | undefined {
    return routes.get(path.split('/', 2)[1] ?? '')?.method
  }

  async serve(exchange: Exchange, refusal?: MeshError): Promise<void> {
    const { url, request, user } = exchange
    const [, name = '', ...parts] = url.pathname.split('/')
    const route = routes.get(name)!
    const call = new Call(exchange, this.#options)
    const stopping = new AbortController()
    const submission = Promise.withResolvers<void>()
    const submitted = () => {
      this.#unsubmitted.delete(submission.promise)
      submission.resolve()
    }
    const identity = identityOf(user)
    let [heldBytes, isSent, target] = [0, false, '']
    const hold = (bytes: number) => {
      this.#take(identity, target, bytes)
      heldBytes += bytes
    }
    const withClient = <T>(use: (client: Client) => Promise<T>) => {
      const checked = (client: Client) => {
        // Connecting may take long, and a node that has just started learns of its users only meanwhile.
        call.check()
        isSent = true
        return use(client)
      }
      return this.#options.actAs(user, checked, route === sendRoute)
    }
    this.#open.set(call, stopping)
    this.#unsubmitted.add(submission.promise)
    if (this.#isStopping) tellOfStop(call, stopping)
    try {
      if (refusal !== undefined) throw refusal
      if (this.#isDraining) throw new MeshError('Draining', 'the node is about to stop', { outcome: 'not-applied' })
      checkParameters(route, url.searchParams)
      const names = readNames(name, route, parts)
      target = `${identity}\n${this.#targetOf(user, route, names[0]!)}`
      hold(request.rawHeaders.reduce((bytes, { length }) => bytes + length, CALL_BYTES + url.href.length))
      await route.serve({ call, names, stopping: stopping.signal, withClient, hold, submitted })
    } catch (thrown) {
      if (!(thrown instanceof MeshError)) throw thrown
      call.checkLogin()
      const error = explain(thrown, call.signal, isSent)
      // The SDK rejects invalid names and sizes before it sends a message, so the cluster has not counted those.
      const isUncounted = !isSent || error.code === 'Validation' || error.code === 'PayloadTooLarge'
      if (route === sendRoute && isUncounted) this.#options.countRefused(error.code)
      this.#sendError(call, error)
    }
    submitted()
    await call.closed
    this.#open.delete(call)
    this.#add(identity, target, -heldBytes)
  }

  /**
   * Ends the waits for jobs, and has each connection closed after its response. Returns a promise if some calls have not
   * reached the cluster yet. The node must then wait for it before it drains its clients.
   */
  stop(): Promise<void> | undefined {
    this.#isStopping = true
    for (const [call, stopping] of this.#open) tellOfStop(call, stopping)
    const drain = () => {
      this.#isDraining = true
    }
    return this.#unsubmitted.size === 0 ? void drain() : this.#briefly([...this.#unsubmitted]).then(drain)
  }

  /** Resolves when the last responses are sent, or have had their time. Call it after the clients have been closed. */
  flush(): Promise<void> {
    return this.#briefly([...this.#open.keys()].map(({ closed }) => closed))
  }

  async #briefly(promises: readonly Promise<void>[]): Promise<void> {
    const late = Promise.withResolvers<void>()
    const cancel = this.#options.clock.setTimer(STOP_STEP_MS, late.resolve)
    await Promise.race([Promise.all(promises), late.promise])
    cancel()
  }

  #sendError(call: Call, error: MeshError): void {
    const { response } = call.exchange
    const value = { error: errorFieldsOf(error) }
    if (response.headersSent) return call.endLines(value)
    if (error.code === 'Unauthorized') setChallenge(response, this.#options.access)
    call.sendJson(statusOfCall(error), value)
  }

  #targetOf({ principal = '' }: User, route: Route, name: string): string {
    if (hasClaims(principal)) return ''
    return route === requestRoute && topicProblem(name) === undefined ? this.#options.serviceOf(name) : `#${name}`
  }

  #take(identity: string, target: string, bytes: number): void {
    const left = (this.#options.openBytesMax ?? OPEN_BYTES_MAX) - this.#bytes - bytes
    if ((this.#ofTarget.get(target) ?? 0) + bytes > left || (this.#ofIdentity.get(identity) ?? 0) + bytes > 3 * left)
      throw new MeshError('Overloaded', 'too many calls over HTTP are open on this node; try again')
    this.#add(identity, target, bytes)
  }

  #add(identity: string, target: string, bytes: number): void {
    this.#bytes += bytes
    addTo(this.#ofIdentity, identity, bytes)
    addTo(this.#ofTarget, target, bytes)
  }
}

function tellOfStop(call: Call, stopping: AbortController): void {
  call.closesConnection = true
  stopping.abort()
}

function readNames(name: string, { names }: Route, parts: readonly string[]): string[] {
  if (parts.length === names.length) return parts.map((part, i) => readName(part, names[i]!))
  const form = `/${name}/${names.join('/').toUpperCase()}`
  throw new MeshError('Validation', `the path must be ${form}; dots join the words of a name, and %2F is a slash in it`)
}

/** The SDK reports a call that was ended early as `Aborted` or `Closed`. The caller gets the reason instead. */
function explain(error: MeshError, { aborted, reason }: AbortSignal, isSent: boolean): MeshError {
  const isEnded = aborted && (error === reason || error.code === 'Aborted' || error.code === 'Closed')
  const { code, message } = isEnded ? (reason as MeshError) : error
  if (!isSent) return new MeshError(code, message, { outcome: 'not-applied' })
  return isEnded ? new MeshError(code, message, { outcome: error === reason ? 'unknown' : error.outcome }) : error
}
