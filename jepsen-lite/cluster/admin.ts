/**
 * Queries a node over HTTP, as an operator would. A timeout is an expected result here, not an error.
 */
import { get, type IncomingMessage } from 'node:http'
import { text } from 'node:stream/consumers'

/** The fields of `/status` that the harness reads. */
export interface NodeStatus {
  readonly node: string
  readonly term: number
  readonly leader?: string
  readonly role: string
  readonly appliedIndex: number
  readonly member: 'voter' | 'learner' | 'none'
  readonly doubt: number
  readonly missingBodies: number
  readonly stateHash?: string
}

export class Admin {
  readonly #url: string
  readonly #headers: Readonly<Record<string, string>>

  /** `url` is the node's WebSocket URL; `token` one of the cluster's, if it has any. */
  constructor(url: string, token?: string) {
    this.#url = url.replace(/^ws/, 'http')
    this.#headers = { connection: 'close', ...(token !== undefined && { authorization: `Bearer ${token}` }) }
  }

  async isReady(withinMs: number): Promise<boolean> {
    return (await this.#get('/readyz', withinMs))?.ok === true
  }

  /** The state's hash is computed only on request, since the node must walk its whole state for it. */
  async status(withinMs: number, wants: { readonly stateHash?: boolean } = {}): Promise<NodeStatus | undefined> {
    const answer = await this.#get(wants.stateHash ? '/status' : '/status?stateHash=0', withinMs)
    return answer?.ok ? (JSON.parse(answer.text) as NodeStatus) : undefined
  }

  /** The value of one metric without labels. */
  async metric(name: string, withinMs: number): Promise<number | undefined> {
    const answer = await this.#get('/metrics', withinMs)
    const line = answer?.ok ? answer.text.split('\n').find((each) => each.startsWith(`${name} `)) : undefined
    return line === undefined ? undefined : Number(line.slice(name.length + 1))
  }

  /**
   * The node's wall clock in milliseconds since 1970, exact to the second. It comes from the date header of an HTTP
   * response.
   */
  async time(withinMs: number): Promise<number | undefined> {
    const date = (await this.#get('/livez', withinMs))?.date
    return date ? Date.parse(date) : undefined
  }

  async #get(path: string, withinMs: number): Promise<Answer | undefined> {
    try {
      const signal = AbortSignal.timeout(withinMs)
      // `fetch` cannot connect under Wine, which lacks one of its socket options.
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        get(new URL(path, this.#url), { agent: false, headers: this.#headers, signal }, resolve).on('error', reject)
      })
      return { ok: response.statusCode === 200, text: await text(response), date: response.headers.date }
    } catch {
      return undefined
    }
  }
}

interface Answer {
  readonly ok: boolean
  readonly text: string
  readonly date: string | undefined
}
