/**
 * Measures the clock skew between this host and the other members. Each node sends its time in WebSocket pings, every
 * few seconds while a connection is open.
 */
import type { WebSocket } from 'ws'

const INTERVAL_MS = 5_000
/**
 * The node warns if its clock differs from those of the other members by more than this many milliseconds. Clocks that
 * a time service synchronizes differ by much less.
 */
const TOLERANCE_MS = 2_000
/** How many readings of a peer's clock are kept per socket. The least delayed one is used. */
const SAMPLES_MAX = 3

export class PeerClocks {
  readonly #wallNow: () => number
  readonly #now: () => number
  /** For each socket, the latest measurements of the peer's wall-clock time minus this node's monotonic time. */
  readonly #samples = new Map<object, readonly number[]>()

  /** `wallNow` reads this host's wall clock and `now` its monotonic clock, both in milliseconds. */
  constructor(wallNow: () => number, now: () => number) {
    this.#wallNow = wallNow
    this.#now = now
  }

  /** Sends this node's time to a peer and records the peer's, until the socket closes. */
  exchange(socket: WebSocket): void {
    const send = () => {
      if (socket.readyState === socket.OPEN) socket.ping(`clock ${this.#wallNow()}`)
    }
    const timer = setInterval(send, INTERVAL_MS)
    socket.on('ping', (text) => this.onPing(socket, text.toString('latin1')))
    socket.once('close', () => {
      clearInterval(timer)
      this.#samples.delete(socket)
    })
    send()
  }

  onPing(socket: object, text: string): void {
    const time = /^clock (\d{1,15})$/.exec(text)?.[1]
    if (time === undefined) return
    const samples = this.#samples.get(socket) ?? []
    this.#samples.set(socket, [...samples.slice(1 - SAMPLES_MAX), Number(time) - this.#now()])
  }

  /** The peer's wall-clock time minus this node's monotonic time. Undefined until the peer has sent its time. */
  offsetOf(socket: object): number | undefined {
    const samples = this.#samples.get(socket)
    // Network delay makes the peer's clock appear late, so the highest sample is the most accurate.
    return samples && Math.max(...samples)
  }

  /**
   * How many milliseconds this host's clock is ahead of the peers' clocks. Negative if it is behind, and undefined
   * until a peer has sent its time. The result is the median over all peer sockets, sorted by absolute value. So a
   * minority of peers with wrong clocks causes no warning on this node.
   */
  get aheadMs(): number | undefined {
    const own = this.#wallNow() - this.#now()
    const differences = [...this.#samples.keys()].map((socket) => own - this.offsetOf(socket)!)
    differences.sort((a, b) => Math.abs(a) - Math.abs(b))
    return differences[(differences.length - 1) >> 1]
  }
}

export function clockWarning(aheadMs: number | undefined): string | undefined {
  if (aheadMs === undefined || Math.abs(aheadMs) <= TOLERANCE_MS) return undefined
  const direction = aheadMs > 0 ? 'ahead of' : 'behind'
  // The skew is rounded to seconds, so that small variations between measurements do not change the warning.
  return `this machine's clock is ${Math.round(Math.abs(aheadMs) / 1_000)} s ${direction} those of the other members`
}
