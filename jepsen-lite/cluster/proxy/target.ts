/**
 * The port that proxies lead to, and whether a process listens there. The target finds that out by dialing the port:
 * often while nobody listens, and each time that a socket to the port ends. All proxies of one node share one target,
 * so that they agree.
 */
import { connect } from 'node:net'

/** Milliseconds between two checks while nobody listens. */
const LOOK_MS = 20

export class Target {
  readonly port: number
  #up = false
  #closed = false
  #look: Promise<boolean> | undefined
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
    await this.#look
    this.#look ??= this.#dial().then((up) => {
      this.#look = undefined
      return this.#learn(up)
    })
    return this.#look
  }

  close(): void {
    this.#closed = true
    clearTimeout(this.#timer)
  }

  #learn(up: boolean): boolean {
    clearTimeout(this.#timer)
    if (!up && !this.#closed) this.#timer = setTimeout(() => void this.check(), LOOK_MS)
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
      // Only a refused connection proves that nobody listens.
      socket.once('error', (error: NodeJS.ErrnoException) => resolve(error.code === 'ECONNREFUSED' ? false : this.#up))
    })
  }
}
