/**
 * The page at `/` for clients such as curl: a short description of the server, with links. Browsers get the dashboard
 * instead, or this page as HTML if the dashboard was never built.
 *
 * The page is static. /status has the changing values.
 */
import { createHash } from 'node:crypto'

export interface PageInfo {
  readonly node: string
  readonly version: string
}

export interface HtmlPage {
  readonly contentType: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
}

const links = [
  ['status', 'state of this node and of its cluster, as JSON'],
  ['metrics', 'metrics for Prometheus'],
  ['readyz', 'whether this node serves clients'],
  ['healthz', 'whether this process is healthy'],
] as const

const what = 'meshmq is a distributed message queue. This port serves its clients, its other nodes and its operators.'
const manual = "The manual starts at README.md in meshmq's repository; `meshmq --help` lists the commands."
const style = 'body{font:1rem/1.5 system-ui,sans-serif;max-width:42rem;margin:3rem auto;padding:0 1rem}'
const styleHash = createHash('sha256').update(style).digest('base64')
const policy = `default-src 'none'; style-src 'sha256-${styleHash}'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'`

/** `info` is undefined if the caller may not read /status. The page then hides the node's id and version. */
export function renderPage(accept: string | undefined, info: PageInfo | undefined): HtmlPage {
  const title = info === undefined ? 'meshmq' : `meshmq ${info.version}, node ${info.node}`
  const access = info === undefined ? ['/status and /metrics need a token: Authorization: Bearer <token>'] : []
  const headers = { Vary: 'Accept', 'Content-Security-Policy': policy, 'Referrer-Policy': 'no-referrer' }
  if (!acceptsHtml(accept)) {
    const rows = links.map(([path, about]) => `  /${path.padEnd(8)} ${about}`)
    const body = [title, '', what, '', ...rows, '', ...access, manual, ''].join('\n')
    return { contentType: 'text/plain; charset=utf-8', headers, body }
  }
  const rows = links.map(([path, about]) => `<li><a href="/${path}">/${path}</a>: ${about}</li>`)
  const notes = [...access, manual].map((text) => `<p>${escapeHtml(text)}</p>`)
  const body = `<!doctype html>
<html lang="en">
<head><meta charset="utf-8"><title>${escapeHtml(title)}</title><style>${style}</style></head>
<body>
<h1>${escapeHtml(title)}</h1>
<p>${what}</p>
<ul>
${rows.join('\n')}
</ul>
${notes.join('\n')}
</body>
</html>
`
  return { contentType: 'text/html; charset=utf-8', headers, body }
}

/** Whether the `Accept` header lists `text/html` explicitly, as browsers do. A wildcard does not count. */
export function acceptsHtml(accept = ''): boolean {
  return accept
    .split(',')
    .some((range) => /^\s*text\/html\s*(;|$)/i.test(range) && !/;\s*q=0(\.0*)?\s*(;|$)/i.test(range))
}

function escapeHtml(text: string): string {
  return text.replace(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`)
}
