/** Serves the built site on loopback. VitePress's own preview would listen on all interfaces. */
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import { createServer, type Server } from 'node:http'
import path from 'node:path'
import { root } from './pages.ts'

export const BUILT_SITE = path.join(root, 'data/site/dist')

const TYPES: Readonly<Record<string, string>> = {
  '.css': 'text/css',
  '.html': 'text/html',
  '.js': 'text/javascript',
  '.json': 'application/json',
  '.png': 'image/png',
  '.svg': 'image/svg+xml',
}

export async function serveSite(port: number, base: string): Promise<Server> {
  const server = createServer(async (request, response) => {
    // The parser removes `..` from the path.
    const pathname = URL.parse(`http://127.0.0.1${request.url}`)?.pathname ?? ''
    const file = path.join(BUILT_SITE, pathname.replace(/\/$/, '/index.html').slice(base.length))
    const body = pathname.startsWith(base) ? await readFile(file).catch(() => undefined) : undefined
    if (body === undefined) response.writeHead(404).end('There is no such page.')
    else response.writeHead(200, { 'content-type': TYPES[path.extname(file)] ?? 'application/octet-stream' }).end(body)
  })
  await once(server.listen(port, '127.0.0.1'), 'listening')
  return server
}
