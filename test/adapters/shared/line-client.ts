/** A client for the protocol of line-adapter.ts. */
import { readFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { createInterface } from 'node:readline'
import { connect as connectTls } from 'node:tls'
import { closeAfterTest } from '../../support/close-after-test.ts'

export class LineClient {
  readonly #socket: Socket
  readonly #lines: AsyncIterator<string>

  /** With the path of a CA file, the client uses TLS. */
  constructor(port: number, ca?: string) {
    const address = { port, host: '127.0.0.1' }
    this.#socket = ca === undefined ? connect(address) : connectTls({ ...address, ca: readFileSync(ca) })
    this.#lines = createInterface(this.#socket)[Symbol.asyncIterator]()
    closeAfterTest(this)
  }

  /** Sends the commands in one write. */
  send(...commands: readonly string[]): this {
    this.#socket.write(commands.map((command) => `${command}\n`).join(''))
    return this
  }

  /** Returns the next `count` lines, or fewer if the server closes the connection. */
  async read(count = Number.POSITIVE_INFINITY): Promise<string[]> {
    const lines: string[] = []
    while (lines.length < count) {
      const { done, value } = await this.#lines.next()
      if (done) break
      lines.push(value)
    }
    return lines
  }

  async close(): Promise<void> {
    this.#socket.destroy()
  }
}
