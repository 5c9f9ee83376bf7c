/**
 * Checks requests and replies. request-calls.ts has the rules of streams, cancellations and `requestAll`.
 *
 * - `crossed`: a request got the reply to another one.
 * - `forged`: a request got a reply that no responder gave.
 * - `corrupt`: the body of a request or of its reply was changed in transit.
 * - `unheard`: a request failed with "no responders", though a process had subscribed to the topic before and was
 *   connected all the time. Only the drain checks this rule: requests are not stored, and there is no guarantee that a
 *   responder is reachable during a fault.
 * - `served twice`: a request was delivered to responders more than once.
 * - `denied`: a request failed as not delivered, but was served.
 * - `miscoded`: a request to a topic without responders failed as if there were some, or with an error code that does
 *   not fit.
 */
import type { Event, Json } from '../history.ts'
import type { Anomaly, CheckResult } from '../workload.ts'
import {
  countOf,
  eventsOf,
  fields,
  isDrained,
  type OperationRecord,
  operationsOf,
  resultOf,
  timeOf,
} from './operations.ts'
import { checkCalls } from './request-calls.ts'

/** A topic without responders, for the whole run. */
export const NO_RESPONDER_TOPIC = 'rr.nobody'

/**
 * The error codes that a request to a topic without responders may fail with. All but the first mean that the request
 * failed before the lookup of a responder.
 */
const NO_RESPONDER_CODES = ['NoResponders', 'Connection', 'NoQuorum', 'Overloaded', 'Draining']

interface Request {
  readonly id: Json
  readonly topic: string
  readonly operation: OperationRecord
  /** How the request ended; `unknown` also if the operation never ended. */
  readonly as: 'replied' | 'thrown' | 'refused' | 'unknown'
  /** What the responder's handler returned or threw; undefined when no handler did. */
  readonly reply: Json | undefined
  readonly error: string
  /** Whether the reply differs from the one that was sent. */
  readonly corrupt: boolean
  readonly served: readonly Event[]
}

export function checkRequestReply(
  history: readonly Event[],
  { concurrency }: { readonly concurrency: number },
): CheckResult {
  const operations = operationsOf(history)
  const serves = history.filter(({ process, f }) => typeof process === 'string' && f === 'serve')
  const byId = Map.groupBy(serves, ({ value }) => fields(value).id ?? null)
  const requests = operations.filter(({ f }) => f === 'request').flatMap((each) => requestsOf(each, byId))
  const anomalies = [...requests.flatMap(checkRequest), ...unrequested(requests, byId), ...operations.flatMap(unheard)]
  const are = (as: string) => requests.filter((each) => each.as === as)
  const late = are('unknown').filter(({ served }) => served.length > 0)
  const calls = checkCalls(history, operations)
  const counts = {
    ...countOf(operations, 'request'),
    replied: are('replied').length,
    thrown: are('thrown').length,
    refused: are('refused').length,
    noResponders: are('refused').filter((each) => codeOf(each) === 'NoResponders').length,
    unknown: are('unknown').length,
    servedAndUnknown: late.length,
    ...calls.counts,
  }
  return resultOf([...anomalies, ...calls.anomalies], counts, isDrained(operations, concurrency))
}

function requestsOf(operation: OperationRecord, byId: ReadonlyMap<Json, readonly Event[]>): Request[] {
  const { invoke, end } = operation
  const results = fields(end?.value ?? null).requests
  const requested = fields(invoke.value).requests as readonly Json[]
  return requested.map((each, i) => {
    const { id = null, topic } = fields(each)
    // If the worker was killed, the operation has no results, so the outcome of each request is unknown.
    const { as = 'unknown', reply, error = '', corrupt } = fields(Array.isArray(results) ? results[i] : null)
    return {
      id,
      topic: String(topic),
      operation,
      as: as as Request['as'],
      reply,
      error: String(error),
      corrupt: corrupt === true,
      served: byId.get(id) ?? [],
    }
  })
}

/** Errors are recorded as `Code: text`. */
function codeOf({ error }: Request): string {
  return error.slice(0, error.indexOf(':'))
}

function checkRequest(request: Request): Anomaly[] {
  const { id, topic, as, served, error, corrupt } = request
  const anomalies: Anomaly[] = []
  const report = (type: string, what: string) => {
    const events = [...eventsOf(request.operation), ...served.map(({ index }) => index)].sort((a, b) => a - b)
    anomalies.push({ type, message: `request ${id} to ${topic} ${what}`, events })
  }
  if (served.length > 1) report('served twice', `was served ${served.length} times`)
  const misrouted = served.find(({ value }) => fields(value).topic !== topic)
  if (misrouted !== undefined) report('crossed', `was served as a request to ${fields(misrouted.value).topic}`)
  if (served.some(({ value }) => fields(value).corrupt === true)) report('corrupt', 'was served with another body')
  if (corrupt) report('corrupt', 'got a reply with another body than the responder sent')
  if (as === 'refused' && served.length > 0) report('denied', `failed with '${error}' and was served`)
  const isMiscoded = as === 'thrown' || (as === 'refused' && !NO_RESPONDER_CODES.includes(codeOf(request)))
  if (topic === NO_RESPONDER_TOPIC && isMiscoded) report('miscoded', `failed with '${error}'`)
  const problem = replyProblem(request)
  if (problem !== undefined) report(...problem)
  return anomalies
}

function replyProblem({ id, as, reply, operation, served }: Request): [type: string, what: string] | undefined {
  // The error is not from a handler: the responder was already closed when the request arrived.
  if (as !== 'replied' && (as !== 'thrown' || reply === undefined)) return undefined
  const { id: of, token } = fields(reply ?? null)
  const text = JSON.stringify(reply)
  if (of !== id) return ['crossed', `got the reply ${text}`]
  const end = operation.end!.time
  const isGenuine = served.some((event) => fields(event.value).token === token && timeOf(event) < end)
  return isGenuine ? undefined : ['forged', `got the reply ${text}, which no responder had given`]
}

/** `unheard`: during the drain, a request found no responder although one was certainly registered. */
function unheard(operation: OperationRecord): Anomaly[] {
  const { f, type, end, process } = operation
  const results = f === 'drain' && type === 'ok' ? fields(end!.value).unheard : undefined
  if (!Array.isArray(results) || results.length === 0) return []
  const message = `process ${process} responded, but requests to it failed with '${results[0]}' (${results.length} times) after all faults were healed`
  return [{ type: 'unheard', message, events: eventsOf(operation) }]
}

/** `forged`: a request was served that no client had sent. */
function unrequested(requests: readonly Request[], byId: ReadonlyMap<Json, readonly Event[]>): Anomaly[] {
  const requested = new Set(requests.map(({ id }) => id))
  return [...byId]
    .filter(([id]) => !requested.has(id))
    .map(([id, served]) => ({
      type: 'forged',
      message: `request ${JSON.stringify(id)} was served and never made`,
      events: served.map(({ index }) => index),
    }))
}
