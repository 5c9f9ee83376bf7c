/** What a route gets, and how it reads its parameters and its message. */
import type { Client } from '../../client/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { messageTypeOf, readHeaders } from '../admin/index.ts'
import type { Call } from './call.ts'

export interface RouteContext {
  readonly call: Call
  /** The decoded parts of the path that follow the route's name. */
  readonly names: readonly string[]
  /** Aborts when the node begins to stop. */
  readonly stopping: AbortSignal
  /** Runs `use` with an SDK client that is logged in as the caller. */
  withClient<T>(use: (client: Client) => Promise<T>): Promise<T>
  /** Counts bytes until the call has ended. Throws MeshError Overloaded if they do not fit. */
  hold(bytes: number): void
  /** Says that the call is under way in the cluster. A stopping node waits for that before it drains its clients. */
  submitted(): void
}

export interface Route {
  readonly method: 'GET' | 'POST'
  /** What the parts of the path stand for. */
  readonly names: readonly string[]
  readonly parameters: readonly string[]
  /** Sends the response, or rejects with MeshError. */
  serve(context: RouteContext): Promise<void>
}

/** Throws MeshError Validation for an unknown or repeated parameter, which would otherwise be ignored. */
export function checkParameters({ parameters }: Route, query: URLSearchParams): void {
  for (const name of query.keys()) {
    if (!parameters.includes(name))
      throw new MeshError('Validation', `there is no parameter '${name}', only ${parameters.join(', ')}`)
    if (query.getAll(name).length > 1) throw new MeshError('Validation', `the parameter ${name} is given twice`)
  }
}

export function textIn({ exchange }: Call, name: string): string | undefined {
  return exchange.url.searchParams.get(name) ?? undefined
}

export function numberIn(call: Call, name: string): number | undefined {
  const text = textIn(call, name)
  if (text === undefined) return undefined
  if (!/^\d{1,15}$/.test(text)) throw new MeshError('Validation', `${name} must be a whole number, not '${text}'`)
  return Number(text)
}

/** The properties of the message. Its body stays bytes, which the receiver decodes by their content type. */
export function propertiesOf({ exchange: { request } }: Call): {
  readonly headers?: Readonly<Record<string, string>>
  readonly contentType?: string
} {
  const [headers, contentType] = [readHeaders(request.headers), messageTypeOf(request.headers)]
  return { ...(Object.keys(headers).length > 0 && { headers }), ...(contentType && { contentType }) }
}
