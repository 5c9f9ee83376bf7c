/**
 * Normalizes the target of an HTTP request, so that each route has one path. Clients and proxies write the same target
 * in several ways: `/livez`, `/livez/`, `//livez` (a base URL with a trailing slash, joined to a path) and
 * `http://host/livez` (the absolute form, RFC 9112 §3.2.2).
 */

const schemes = ['http:', 'https:', 'ws:', 'wss:']

/**
 * Parses the target of an HTTP request, and removes repeated and trailing slashes from its path. Returns undefined if
 * the target is neither a path nor a URL, like the `*` of OPTIONS.
 */
export function parseTarget(text = '/'): URL | undefined {
  const href = text.startsWith('/') ? `http://node${text}` : text
  const url = URL.canParse(href) ? new URL(href) : undefined
  if (url === undefined || !schemes.includes(url.protocol)) return undefined
  url.pathname = url.pathname.replace(/\/{2,}/g, '/').replace(/(?<=.)\/$/, '')
  return url
}
