/** Fetches a JSON document from an identity provider, within a limit of size. It follows no redirect. */
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import type { IncomingMessage } from 'node:http'
import { get as tlsGet } from 'node:https'
import { get as plainGet } from '../base/http.ts'
import { decodeText, expandHome } from '../base/text-file.ts'
import type { IssuerOptions } from '../config/options.ts'

const DOCUMENT_BYTES_MAX = 1024 * 1024

/** Rejects with an error that names the cause, also when `signal` is aborted. */
export type FetchDocument = (url: string, issuer: IssuerOptions, signal: AbortSignal) => Promise<unknown>

export const fetchDocument: FetchDocument = async (url, issuer, signal) => {
  const { origin, protocol } = new URL(url)
  const { caFile, tokenFile } = issuer
  // Discovery may name any origin, which must not get the token.
  const isConfigured = [issuer.url, issuer.jwksUrl ?? ''].some(
    (own) => URL.canParse(own) && new URL(own).origin === origin,
  )
  const token = tokenFile !== undefined && isConfigured ? await read(tokenFile) : undefined
  const request = (protocol === 'https:' ? tlsGet : plainGet)(url, {
    // The global agent may use an egress proxy (NODE_USE_ENV_PROXY). A plain address is on loopback, and must not.
    ...(protocol === 'http:' && { agent: false }),
    signal,
    headers: {
      Accept: 'application/json, application/jwk-set+json',
      Connection: 'close',
      'User-Agent': 'meshmq',
      ...(token && { Authorization: `Bearer ${token}` }),
    },
    ...(caFile !== undefined && { ca: await read(caFile) }),
  })
  // An error after the response has begun also fails the reading of its body.
  request.on('error', () => {})
  try {
    // After the status 101, Node closes the request without a response or an error, so only the signal ends this wait.
    const [response] = (await once(request, 'response', { signal })) as [IncomingMessage]
    if (response.statusCode !== 200) throw new Error(`the answer has the status ${response.statusCode}`)
    return await readJson(response)
  } finally {
    request.destroy()
  }
}

async function read(file: string): Promise<string> {
  return decodeText(await readFile(expandHome(file)), file).trim()
}

async function readJson(response: AsyncIterable<Buffer>): Promise<unknown> {
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of response) {
    bytes += chunk.length
    if (bytes > DOCUMENT_BYTES_MAX) throw new Error(`the answer is longer than ${DOCUMENT_BYTES_MAX} bytes`)
    chunks.push(chunk)
  }
  try {
    return JSON.parse(Buffer.concat(chunks).toString())
  } catch {
    throw new Error('the answer is not JSON')
  }
}
