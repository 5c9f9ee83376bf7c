/**
 * Forwards the management API requests that must run in a session of their caller: all changes, and the lists of
 * exchanges, bindings, policies and users. The routes for these requests are in the AMQP adapter, since they use its
 * conversions.
 */

import type { IncomingMessage, ServerResponse } from 'node:http'
import { MeshError } from '../../../wire/errors.ts'
import { isObject, parseJson } from '../../../wire/guards.ts'
import { commonHeaders } from '../answers.ts'
import { readBody } from '../request-body.ts'
import { ApiError, badRequest } from './errors.ts'
import { RowList, sendList, sendValue } from './response.ts'
import type { SessionReply } from './source.ts'

const BODY_BYTES_MAX = 64 * 1024
/** The size limit of an import of definitions, in bytes. Translating the definitions blocks the node's event loop. */
const DEFINITIONS_BYTES_MAX = 1024 * 1024
/** How deeply the JSON of a body may be nested, since recursive functions convert it. */
const DEPTH_MAX = 32

/** Reads the JSON object in a request's body. An empty body counts as an empty object. Rejects with ApiError. */
export async function readJson(request: IncomingMessage, isImport: boolean): Promise<Record<string, unknown>> {
  const bytes = await readBody(request, isImport ? DEFINITIONS_BYTES_MAX : BODY_BYTES_MAX).catch((error: unknown) => {
    if (!(error instanceof MeshError)) throw error
    const advice = isImport ? "; use 'meshmq definitions import'" : ''
    if (error.code !== 'PayloadTooLarge') throw badRequest(error.message)
    throw new ApiError(413, { error: 'payload_too_large', reason: error.message + advice })
  })
  const type = request.headers['content-type'] ?? ''
  const text = isImport && /^multipart\/form-data/i.test(type) ? await uploadedFile(bytes, type) : bytes.toString()
  const value = text === '' ? {} : parseJson(text)
  if (value === undefined) throw badRequest('the body is not JSON')
  if (!isObject(value)) throw badRequest('the body is not a JSON object')
  if (isDeeper(value, DEPTH_MAX)) throw badRequest(`the body is nested more than ${DEPTH_MAX} deep`)
  return value
}

/** Returns the field `file` of a form, as `curl -F file=@definitions.json` sends it. Rejects with ApiError. */
async function uploadedFile(bytes: Uint8Array, type: string): Promise<string> {
  const body = new Response(new Uint8Array(bytes), { headers: { 'content-type': type } })
  const file = (await body.formData().catch(() => undefined))?.get('file')
  if (!file) throw badRequest("the body is not a form with the field 'file'")
  return typeof file === 'string' ? file : await file.text()
}

function isDeeper(value: unknown, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return false
  return depth === 0 || Object.values(value).some((each) => isDeeper(each, depth - 1))
}

/** `select` picks the fields that the request asks for. */
export async function sendReply(
  response: ServerResponse,
  { status, body, rows, headers = {} }: SessionReply,
  select: (row: object) => object,
): Promise<void> {
  if (status >= 400) throw new ApiError(status, body as { readonly reason: string })
  if (rows !== undefined) return await sendList(response, new RowList(rows), select)
  if (body !== undefined) return sendValue(response, status, select(body))
  response.writeHead(status, { ...commonHeaders, ...headers, ...(status !== 204 && { 'Content-Length': 0 }) }).end()
}
