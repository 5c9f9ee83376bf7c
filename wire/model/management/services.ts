/** The responders of the cluster, and the figures of their requests. */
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

/** The requests that have ended in about the last minute, and those that have not ended yet. */
export interface RequestFigures {
  /** Requests that wait for their replies, and open streams. */
  readonly inFlight: number
  /** Ended requests per second, with any outcome. */
  readonly perSecond: number
  /** Requests with a reply, or with an error that has a `code` and `data`. */
  readonly answered: number
  /** Requests whose handler threw another error. */
  readonly failed: number
  /** Requests without a reply in time. */
  readonly timeout: number
  /** Requests that were declined, because they could not be answered in time. */
  readonly overloaded: number
  /** Requests whose responder or its node was lost. */
  readonly lost: number
  /** Requests that their callers aborted, or whose callers were gone. */
  readonly cancelled: number
  /** An estimate of the median time until the reply, or until a stream's first chunk. Absent without replies. */
  readonly p50Ms?: number
  /** The 99th percentile of that time, likewise. */
  readonly p99Ms?: number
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
  /** The members whose clients' requests are missing from the figures, or are there only in part. */
  readonly incomplete: readonly string[]
}

/** The recent requests of one member's clients. */
export interface MemberRequests {
  /** The time that the counts cover. */
  readonly seconds: number
  readonly withoutResponder: number
  /** False if there are more listeners than an answer holds. */
  readonly isComplete: boolean
  readonly listeners: readonly {
    readonly listener: number
    readonly pattern: string
    readonly inFlight: number
    readonly counts: RequestCounts
  }[]
}
