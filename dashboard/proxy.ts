/**
 * Cooperates with a proxy for single sign-on, such as oauth2-proxy. The proxy adds a token to the page's requests while
 * its cookie is valid, and leads only a navigation to its login.
 */

const RELOADED = 'meshmq.reloaded'
const REQUEST_MS = 2_000

/** Whether a proxy has answered in place of the node, whose own 401 has a challenge for a bearer token. */
export function isProxyRefusal({ type, status, headers }: Response): boolean {
  if (type === 'opaqueredirect' || status === 403) return true
  return status === 401 && !headers.get('WWW-Authenticate')?.startsWith('Bearer')
}

/** A browser does not say why a WebSocket was refused. So this requests a file that the node gives to everyone. */
export function proxyNeedsLogin(): Promise<boolean> {
  const request = {
    method: 'HEAD',
    redirect: 'manual',
    cache: 'no-store',
    signal: AbortSignal.timeout(REQUEST_MS),
  } as const
  return fetch('dashboard/index.html', request).then(isProxyRefusal, () => false)
}

/** Reloads the page to reach the proxy's login. To prevent a loop, it returns false if the last reload has not helped. */
export function reloadOnce(): boolean {
  if (sessionStorage.getItem(RELOADED) !== null) return false
  sessionStorage.setItem(RELOADED, 'true')
  location.reload()
  return true
}

export function allowReload(): void {
  sessionStorage.removeItem(RELOADED)
}
