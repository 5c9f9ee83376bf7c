/** The calls of a run, and the handlers that have run for them. It checks that no request runs more often than it may. */
import type { MeshError } from '../../../client/index.ts'
import { Violation } from '../../simulation/violation.ts'

export const FRONT = 'service.front'
/** The handlers of `FRONT` send their own requests here. */
export const BACK = 'service.back'
export const USER = 'services'

/** The body of a request. It tells the handler what to do. */
export interface Order {
  readonly id: string
  /** The calling process. */
  readonly from: string
  /** The most time that the request may have left when it arrives. */
  readonly timeoutMs: number
  /** The time that the handler takes. A stream takes it before some of its chunks. */
  readonly waitMs: number
  /** False if the handler goes on after its signal has aborted. */
  readonly heedsSignal: boolean
  readonly calls?: 'nested' | 'detached' | undefined
  /** The handler ends with an error, which has a `code` and `data` or does not. A stream does so after its chunks. */
  readonly throws?: 'answer' | 'failure' | undefined
  readonly stream?: { readonly chunks: number; readonly bytes: number } | undefined
}

export interface Chunk {
  readonly id: string
  readonly index: number
  readonly padding: Uint8Array
}

export const noServiceCounts = {
  serviceReplies: 0,
  errorsWithData: 0,
  overloads: 0,
  /** Handlers whose signal has aborted with `Timeout`, and with `Aborted`. */
  handlersTimedOut: 0,
  handlersAborted: 0,
  /** Handlers that have taken the last free slot. */
  lastSlots: 0,
  nestedCancelled: 0,
  /** Detached requests that were answered after their parent was cancelled. */
  detachedSurvived: 0,
  streamsWhole: 0,
  streamsLeft: 0,
  streamsThrown: 0,
  /** Streams that a fault has ended after their first chunk. */
  streamsBroken: 0,
  /** Streams that were whole although the node of their reader or responder was killed on the healed cluster. */
  streamsOutlastingNodes: 0,
  largeChunks: 0,
  resultsOfAll: 0,
  responderLists: 0,
  knownCallers: 0,
}
export type ServiceCounts = typeof noServiceCounts

interface Call {
  readonly isToAll: boolean
  /** The handlers that have run. A `responder` is one call of `respond`. */
  readonly runs: { readonly process: string; readonly responder: object }[]
  /** Once the call has ended: the processes that may have run it, or the error by which none has. */
  allowed?: readonly string[]
  refusal?: string
}

/** Whether the error promises that no handler has run. */
export function isRefusal({ code, outcome }: MeshError): boolean {
  return outcome === 'not-applied' || code === 'Overloaded' || code === 'NoResponders'
}

export class History {
  readonly counts = { ...noServiceCounts }
  readonly hasLogins: boolean
  readonly #calls = new Map<string, Call>()

  constructor(hasLogins: boolean) {
    this.hasLogins = hasLogins
  }

  /** Returns the id of a new call. */
  begin(from: string, isToAll = false): string {
    const id = `${from}:${this.#calls.size}`
    this.#calls.set(id, { isToAll, runs: [] })
    return id
  }

  ran(id: string, process: string, responder: object): void {
    const { runs, isToAll } = this.#calls.get(id)!
    if (runs.some((run) => !isToAll || run.responder === responder)) {
      throw new Violation('a request runs at most once', `${id} at ${runs.map((run) => run.process)} and ${process}`)
    }
    runs.push({ process, responder })
    this.#check(id)
  }

  /** The processes whose handlers have run for the call. */
  processesOf(id: string): string[] {
    return this.#calls.get(id)!.runs.map(({ process }) => process)
  }

  failed(id: string, error: MeshError): void {
    if (error.code === 'Overloaded') this.counts.overloads++
    if (!isRefusal(error)) return
    Object.assign(this.#calls.get(id)!, { allowed: [], refusal: `${error.code}: ${error.message}` })
    this.#check(id)
  }

  /** `processes` has an entry for each result of `requestAll` that is no refusal. */
  reached(id: string, processes: readonly string[]): void {
    this.#calls.get(id)!.allowed = processes
    this.#check(id)
  }

  #check(id: string): void {
    const { runs, allowed, refusal = 'requestAll has no such result' } = this.#calls.get(id)!
    if (allowed === undefined) return
    for (const { process } of runs) {
      if (runs.filter((run) => run.process === process).length > allowed.filter((each) => each === process).length)
        throw new Violation('a refused request never runs', `${id} at ${process}, but ${refusal}`)
    }
  }
}
