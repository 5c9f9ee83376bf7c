/** Reports the events of a web page's life cycle that matter to its connection. Outside browsers there are none. */

export interface PageCallbacks {
  /** The page is about to be destroyed, or to be frozen in the back-forward cache. No later task of it may run. */
  left(): void
  /** The page has come back from the cache. */
  returned(): void
  online(): void
}

/** Returns a function that ends the watch. A worker has only the event `online`. */
export function watchPage(callbacks: PageCallbacks): () => void {
  if (typeof globalThis.addEventListener !== 'function') return () => {}
  let state: 'shown' | 'leaving' | 'left' = 'shown'
  const isHidden = () => globalThis.document?.visibilityState === 'hidden'
  // Applications send their last messages on `pagehide` or on `visibilitychange`, and browsers differ in the order of the
  // two. So the page counts as left after both.
  const pagehide = () => {
    if (state === 'left') return
    state = isHidden() ? 'left' : 'leaving'
    if (state === 'left') callbacks.left()
    else moveLast('visibilitychange', visibilitychange)
  }
  const pageshow = () => {
    const hasLeft = state === 'left'
    state = 'shown'
    if (hasLeft) callbacks.returned()
  }
  const visibilitychange = () => {
    if (!isHidden()) return pageshow()
    if (state === 'leaving') return pagehide()
    moveLast('pagehide', pagehide)
  }
  const listeners = Object.entries({ pagehide, pageshow, visibilitychange, online: () => callbacks.online() })
  for (const [type, listener] of listeners) addEventListener(type, listener)
  return () => {
    for (const [type, listener] of listeners) removeEventListener(type, listener)
  }
}

/** Listeners run in the order in which they were added, so this moves one behind those of the application. */
function moveLast(type: string, listener: () => void): void {
  removeEventListener(type, listener)
  addEventListener(type, listener)
}
