/**
 * The port that proxies forward to, and whether a process listens there. The port is probed with a connection:
 * frequently while it is closed, and whenever a socket to it ends. All proxies of one node share one target, so that
 * they agree.
 */
import { connect } from 'node:net'

/** Milliseconds between two probes while the port is closed. */
const POLL_MS = 20

export class Target {
  readonly port: number
  #up = false
  #closed = false
  #probe: Promise<boolean> | undefined
  #timer: NodeJS.Timeout | undefined
  readonly #listeners = new Set<() => void>()

  constructor(port: number) {
    this.port = port
    void this.check()
  }

  /** Whether a process listens, as last seen. A port that hangs counts as up, since it does not refuse connections. */
  get up(): boolean {
    return this.#up
  }

  onChange(listener: () => void): void {
    this.#listeners.add(listener)
  }

  /**
   * Checks the port now. A call during a check waits for the next one, which all such calls share: the result must come
   * from a check that began after the call.
   */
  async check(): Promise<boolean> {
    await this.#probe
    this.#probe ??= this.#dial().then((up) => {
      this.#probe = undefined
      return this.#update(up)
    })
    return this.#probe
  }

  close(): void {
    this.#closed = true
    clearTimeout(this.#timer)
  }

  #update(up: boolean): boolean {
    clearTimeout(this.#timer)
    if (!up && !this.#closed) this.#timer = setTimeout(() => void this.check(), POLL_MS)
    if (up !== this.#up) {
      this.#up = up
      for (const listener of this.#listeners) listener()
    }
    return up
  }

  #dial(): Promise<boolean> {
    return new Promise((resolve) => {
      const socket = connect({ host: '127.0.0.1', port: this.port })
      socket.once('connect', () => {
        socket.destroy()
        resolve(true)
      })
      // Only a refused connection proves that the port is closed.
      socket.once('error', (error: NodeJS.ErrnoException) => resolve(error.code === 'ECONNREFUSED' ? false : this.#up))
    })
  }
}
