/** Sends HTTP responses: JSON or text, never cached. */
import type { ServerResponse } from 'node:http'
import type { ErrorCode, MeshError, Outcome } from '../../wire/errors.ts'

export const commonHeaders = { 'Cache-Control': 'no-store', 'X-Content-Type-Options': 'nosniff' }

export const JSON_TYPE = 'application/json; charset=utf-8'

const statuses: Partial<Record<ErrorCode, number>> = {
  Validation: 400,
  Unauthorized: 403,
  Forbidden: 403,
  NotFound: 404,
  Precondition: 409,
  PayloadTooLarge: 413,
  Unroutable: 422,
  LimitExceeded: 429,
  Overloaded: 503,
  QueueFull: 503,
  NoResponders: 503,
  NoQuorum: 503,
  Connection: 503,
  Draining: 503,
  SessionLost: 503,
  Closed: 503,
  Aborted: 503,
  Timeout: 504,
  DiskFull: 507,
}

export function statusOf(code: ErrorCode): number {
  return statuses[code] ?? 500
}

/** Sends an error as JSON. `outcome` tells the client whether the change that it requested was applied. */
export function sendError(
  response: ServerResponse,
  status: number,
  code: ErrorCode,
  message: string,
  outcome?: Outcome,
): void {
  sendJson(response, status, { error: { code, message, outcome } })
}

export function sendMeshError(response: ServerResponse, { code, message, outcome }: MeshError): void {
  sendError(response, statusOf(code), code, message, outcome)
}

export function sendJson(response: ServerResponse, status: number, value: object): void {
  send(response, status, JSON_TYPE, `${JSON.stringify(value)}\n`)
}

/** For a HEAD request, Node omits the body by itself. */
export function send(
  response: ServerResponse,
  status: number,
  contentType: string,
  body: string,
  headers: Readonly<Record<string, string>> = {},
): void {
  response.writeHead(status, {
    ...headers,
    'Content-Type': contentType,
    'Content-Length': Buffer.byteLength(body),
    ...commonHeaders,
  })
  response.end(body)
}
