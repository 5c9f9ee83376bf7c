/**
 * Serves the dashboard, which scripts/build.js bundles into a few files. Their names include a content hash, so
 * browsers cache them indefinitely and revalidate only the page itself.
 */
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { createRequire } from 'node:module'
import path from 'node:path'
import { gzipSync } from 'node:zlib'

const PATH = '/dashboard/'
const PAGE = 'index.html'
const types: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
}
/** The Content-Security-Policy: the page loads only its own files and connects only to the node that served it. */
const policy = [
  "default-src 'none'",
  ...['script-src', 'style-src', 'img-src', 'connect-src'].map((kind) => `${kind} 'self'`),
  ...['base-uri', 'form-action', 'frame-ancestors'].map((kind) => `${kind} 'none'`),
].join('; ')

interface BuiltFile {
  readonly type: string
  readonly bytes: Buffer
  /** The compressed file. It is computed at the first request for it, so that it does not delay the node's start. */
  gzip?: Buffer
  readonly hash: string
}

export class Dashboard {
  /** The files by name. All are read at once, so that a rebuild cannot mix two versions. */
  readonly #files = new Map<string, BuiltFile>()

  constructor(folder = builtFolder()) {
    for (const name of namesIn(folder)) {
      const type = types[path.extname(name)]
      if (type === undefined) continue
      const bytes = readFileSync(path.join(folder, name))
      const hash = createHash('sha256').update(bytes).digest('base64url')
      this.#files.set(name, { type, bytes, hash })
    }
  }

  /** False in a checkout that was never built. */
  get isBuilt(): boolean {
    return this.#files.has(PAGE)
  }

  serves(url: string): boolean {
    return url.startsWith(PATH) && this.#files.has(url.slice(PATH.length))
  }

  sendPage(request: IncomingMessage, response: ServerResponse): void {
    // `Vary` includes `Accept`, because clients that do not accept HTML get plain text at the same URL.
    sendFile(request, response, this.#files.get(PAGE)!, 'no-cache', 'Accept, Accept-Encoding')
  }

  send(url: string, request: IncomingMessage, response: ServerResponse): void {
    const name = url.slice(PATH.length)
    sendFile(request, response, this.#files.get(name)!, name === PAGE ? 'no-cache' : 'max-age=31536000, immutable')
  }
}

function sendFile(
  request: IncomingMessage,
  response: ServerResponse,
  file: BuiltFile,
  caching: string,
  vary = 'Accept-Encoding',
): void {
  const acceptsGzip = /\bgzip\b(?!\s*;\s*q=0(\.0*)?\s*(,|$))/i.test(String(request.headers['accept-encoding'] ?? ''))
  const { type, bytes, hash } = file
  if (acceptsGzip) file.gzip ??= gzipSync(bytes)
  const body = acceptsGzip ? file.gzip! : bytes
  const etag = acceptsGzip ? `"${hash}-gzip"` : `"${hash}"`
  const known = request.headers['if-none-match']?.split(',').map((each) => each.trim().replace(/^W\//, ''))
  const isKnown = known?.includes(etag) ?? false
  response.writeHead(isKnown ? 304 : 200, {
    ETag: etag,
    Vary: vary,
    'Cache-Control': caching,
    'Content-Security-Policy': policy,
    'Referrer-Policy': 'no-referrer',
    'X-Content-Type-Options': 'nosniff',
    ...(!isKnown && { 'Content-Type': type, 'Content-Length': body.length }),
    ...(!isKnown && acceptsGzip && { 'Content-Encoding': 'gzip' }),
  })
  response.end(isKnown ? undefined : body)
}

function builtFolder(): string {
  return path.join(path.dirname(createRequire(import.meta.url).resolve('meshmq/package.json')), 'dist/dashboard')
}

function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder)
  } catch {
    return []
  }
}
