/** The responders of the cluster, and the figures of their requests. */
import { errorTextOf } from './error-groups.ts'
import type { LatencyRows } from './latencies.ts'
import type { RequestCounts } from './request-counts.ts'

/** A client that responds to requests. */
export interface ResponderInfo {
  /** The number of the client's session. */
  readonly session: number
  /** The name that the client has set; empty if it has none. */
  readonly client: string
  /** The node that the client is connected to. Empty in a result of `requestAll` if the client was reconnecting. */
  readonly node: string
  /** The topics or patterns on which the client responds. */
  readonly topics: readonly string[]
}

/** One call of `respond`. */
export interface ListenerRow extends Omit<ResponderInfo, 'topics'> {
  readonly listener: number
  readonly pattern: string
}

/** An error that a responder's handler has thrown. */
export interface ResponderError {
  /** The topic of the request. */
  readonly topic: string
  /** The error's name, such as `TypeError`. Absent for a plain `Error`, and for a value without a name. */
  readonly name?: string
  /** The error's message, up to 500 characters. */
  readonly message: string
  /** How long ago it was thrown, milliseconds. */
  readonly ageMs: number
}

/** A topic that has no responder, and whose requests have failed with `NoResponders` in about the last minute. */
export interface TopicWithoutResponder {
  /** The topic. */
  readonly topic: string
  /** The number of these requests. It may be too low while callers ask for very many such topics. */
  readonly requests: number
}

/** The requests that have ended in about the last minute, and those that have not ended yet. */
export interface RequestFigures {
  /** Requests that wait for their replies, and open streams. */
  readonly inFlight: number
  /** Ended requests per second, with any outcome. */
  readonly perSecond: number
  /** Requests with a reply, or with an error that has a `code` and `data`. */
  readonly answered: number
  /** Those of `answered` that got such an error. Absent at a node of the previous release. */
  readonly answeredWithError?: number
  /** Requests whose handler threw another error. */
  readonly failed: number
  /** Requests without a reply in time. */
  readonly timeout: number
  /** Requests that were declined, because they could not be answered in time. */
  readonly overloaded: number
  /** Requests whose responder or its node was lost. */
  readonly lost: number
  /** Requests that their callers aborted, or that failed because a caller or its node was gone or too slow. */
  readonly cancelled: number
  /** The median time until the reply, or until a stream's first chunk, within 5 %. Absent without replies. */
  readonly p50Ms?: number
  /** The 99th percentile of that time, likewise. */
  readonly p99Ms?: number
  /** The latest error of the `failed` requests. Absent unless the user may send or answer requests on its topic. */
  readonly lastError?: ResponderError
}

/** One responder of a service. */
export interface ServiceInstance extends RequestFigures {
  /** The number of the client's session. */
  readonly session: number
  /** The name that the client has set; empty if it has none. */
  readonly client: string
  /** The client's user. Empty if the client logged in with a token of the configuration, or without one. */
  readonly user: string
  /** The node that the client is connected to. */
  readonly node: string
  /** The client's address and port. Absent if it has no socket, or its node does not answer. */
  readonly address?: string
}

/** All responders with one pattern. The figures include those of responders that have ended since. */
export interface Service extends RequestFigures {
  /** The topic or pattern. */
  readonly pattern: string
  /** The number of connected responders. */
  readonly instanceCount: number
  /** Up to 100 of them. Those with the most errors come first. */
  readonly instances: readonly ServiceInstance[]
}

/** The result of `admin.services`. */
export interface ServicePage {
  /** The number of services that match the search. */
  readonly total: number
  /** The services of this page. */
  readonly services: readonly Service[]
  /** Requests of about the last minute that failed with `NoResponders`. */
  readonly withoutResponder: number
  /** Up to 100 of their topics that match the search, the most requested first. Absent at a node of the previous release. */
  readonly topicsWithoutResponder?: readonly TopicWithoutResponder[]
  /** The members whose clients' requests are missing from the figures, or are there only in part. */
  readonly incomplete: readonly string[]
}

/** The recent requests of one member's clients. The previous release reports none of the optional fields. */
export interface MemberRequests {
  /** The time that the counts cover. */
  readonly seconds: number
  readonly withoutResponder: number
  /** The most requested topics among those. */
  readonly topics?: readonly (readonly [topic: string, requests: number])[]
  /** False if there are more listeners than an answer holds. */
  readonly isComplete: boolean
  readonly listeners: readonly {
    readonly listener: number
    readonly pattern: string
    readonly inFlight: number
    readonly counts: RequestCounts
    readonly latencies?: LatencyRows
    readonly lastError?: ResponderError
  }[]
}

/** The error as one text, such as `TypeError: no rate`. */
export function responderErrorText({ name, message }: ResponderError): string {
  return errorTextOf({ errorName: name, error: message })
}
