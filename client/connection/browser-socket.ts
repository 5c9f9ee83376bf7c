/** The client's socket for browsers, on the global WebSocket. */
import { pathHint } from './connect-diagnosis.ts'
import { clientUrl } from './server-url.ts'
import type { Socket, SocketHandlers } from './socket.ts'

/** The nodes that have accepted this page's origin. */
const reached = new Set<string>()

export function openBrowserSocket(url: string, handlers: SocketHandlers): Socket {
  const socket = new WebSocket(clientUrl(url))
  socket.binaryType = 'arraybuffer'
  let over = false
  let wasOpen = false
  const end = (reason: string) => {
    if (over) return
    over = true
    handlers.onClose(reason)
  }
  socket.onopen = () => {
    wasOpen = true
    reached.add(url)
    handlers.onOpen()
  }
  socket.onmessage = ({ data }) => {
    if (!over) handlers.onFrame(new Uint8Array(data as ArrayBuffer))
  }
  // Errors are ignored, since a `close` event always follows. The listener is needed because some WebSockets outside
  // browsers throw an error that has no listener.
  socket.onerror = () => {}
  socket.onclose = ({ code, reason }) => end(reason || (wasOpen ? `closed with code ${code}` : neverOpened(url)))
  return {
    send(frame) {
      if (socket.readyState === WebSocket.OPEN) socket.send(frame as Uint8Array<ArrayBuffer>)
    },
    close: () => socket.close(1000),
    terminate() {
      // A web page cannot abort a WebSocket. So report it as ended now, and let the browser close it eventually.
      socket.close(1000)
      queueMicrotask(() => end('terminated'))
    },
  }
}

/** Lists the likely causes why a socket never opened, since a browser hides the real one. */
function neverOpened(url: string): string {
  if (reached.has(url)) return 'the node cannot be reached'
  const origin = globalThis.location?.origin
  const page = origin === undefined ? 'this page' : `pages from ${origin}`
  return `no connection, and the browser does not say why: no node listens there, or the node refuses ${page} (its option \`origins\`)${pathHint(url)}`
}
