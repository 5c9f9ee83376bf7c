/**
 * The URL fragment holds the open page, and the search and sort order of its list. So the browser's history works, and
 * a URL can be shared.
 */
import { useLayoutEffect, useState } from 'preact/hooks'

export interface Route {
  /** The name of the page, such as `queues`. Empty for the first page. */
  readonly page: string
  /** The queue or user that a detail page shows. */
  readonly name: string | undefined
  readonly params: URLSearchParams
}

export type Params = Readonly<Record<string, string | number | boolean | undefined>>

export function linkTo(page: string, name?: string, params: Params = {}): string {
  const given = Object.entries(params).flatMap(([key, value]) =>
    value === undefined || value === '' || value === false || value === 0 ? [] : [[key, String(value)]],
  )
  const query = new URLSearchParams(given).toString()
  const path = name === undefined ? page : `${page}/${encodeURIComponent(name)}`
  return `#/${path}${query === '' ? '' : `?${query}`}`
}

/** Changes the parameters of the open page without a new history entry, so the back button leaves the page. */
export function changeParams({ page, name, params }: Route, changes: Params): void {
  history.replaceState(null, '', linkTo(page, name, { ...Object.fromEntries(params), ...changes }))
  dispatchEvent(new Event('hashchange'))
}

export function useRoute(): Route {
  const [hash, setHash] = useState(location.hash)
  useLayoutEffect(() => {
    const follow = () => setHash(location.hash)
    addEventListener('hashchange', follow)
    return () => removeEventListener('hashchange', follow)
  }, [])
  return routeOf(hash)
}

function routeOf(hash: string): Route {
  const [path = '', query = ''] = hash.replace(/^#\/?/, '').split(/\?(.*)/s)
  const [page = '', name] = path.split('/')
  return { page, name: name === undefined ? undefined : decoded(name), params: new URLSearchParams(query) }
}

/** Decodes a URL component, or returns it unchanged if it has invalid escapes, as a hand-typed URL may. */
function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}
