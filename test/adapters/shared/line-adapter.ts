/**
 * A second adapter, for a minimal text protocol with one command per line. The server sends a banner line first.
 * `login USER PASSWORD`, `login` (anonymous) and `pub TOPIC TEXT` each get the reply `ok` or `error CODE`.
 */
import type { Socket } from 'node:net'
import type { Client } from '../../../client/index.ts'
import type { Adapter, AdapterHost, ProtocolHandler } from '../../../node/adapters/shared/adapter.ts'
import { type FrameDecoder, FramedSocket, type FrameEncoder } from '../../../node/adapters/shared/framed-socket.ts'
import { systemClock } from '../../../node/base/clock.ts'
import type { AdapterOptions } from '../../../node/index.ts'
import { MeshError } from '../../../wire/errors.ts'

export interface LineOptions extends AdapterOptions {
  /** The first line that a client gets. Default: `hello`. */
  readonly banner?: string
}

export function lineAdapter(defaultPort: number): Adapter<LineOptions> {
  return {
    protocol: 'Line',
    clients: 'Line clients',
    schemes: { plain: 'line', tls: 'lines' },
    defaultPort,
    options: {
      banner: (value) => (typeof value === 'string' && !value.includes('\n') ? undefined : 'must be one line'),
    },
    load: async () => ({ createHandler }),
  }
}

function createHandler(host: AdapterHost<LineOptions>): ProtocolHandler {
  const connections = new Set<LineSocket>()
  return {
    serve(socket) {
      const connection = serve(socket, host, () => connections.delete(connection))
      connections.add(connection)
    },
    encodeRejection: ({ reason, message }) => `error ${reason}: ${message}\n`,
    async drain() {
      for (const connection of connections) {
        connection.send('bye')
        connection.end()
      }
    },
  }
}

function serve(socket: Socket, host: AdapterHost<LineOptions>, onClosed: () => void): LineSocket {
  let client: Promise<Client> | undefined
  const execute = async ([command, first = '', second = '']: readonly string[]): Promise<unknown> => {
    if (command === 'login') {
      client ??= host.logIn(socket, { user: first, password: second, isAnonymous: first === '' }, 'line')
      return client
    }
    if (client === undefined) throw new MeshError('Unauthorized', 'log in first')
    return (await client).publish(first, second, { requireQueue: false })
  }
  const lines: LineSocket = new LineSocket(socket, systemClock, (onLine) => new LineReader(onLine), new LineWriter(), {
    sendBudget: host.sendBudget,
    onFrame(line) {
      // Replies keep the order of the commands.
      lines.pause('command')
      void execute(line.split(' '))
        .then(
          () => lines.send('ok'),
          (error: MeshError) => lines.send(`error ${error.code}`),
        )
        .then(() => lines.resume('command'))
      return true
    },
    failed: () => lines.terminate(),
    closed() {
      onClosed()
      void client?.then((each) => each.close()).catch(() => {})
    },
  })
  lines.send(host.options.banner ?? 'hello')
  return lines
}

class LineSocket extends FramedSocket<[line: string], LineReader, LineWriter> {
  send(line: string): void {
    this.writer.text += `${line}\n`
    this.scheduleFlush()
  }
}

class LineReader implements FrameDecoder {
  isHeld = false
  readonly #onLine: (line: string) => boolean
  #text = ''

  constructor(onLine: (line: string) => boolean) {
    this.#onLine = onLine
  }

  push(chunk: Uint8Array): void {
    this.#text += Buffer.from(chunk).toString('latin1')
    if (!this.isHeld) this.resume()
  }

  resume(): void {
    for (let end = this.#text.indexOf('\n'); end >= 0; end = this.#text.indexOf('\n')) {
      this.isHeld = !this.#onLine(this.#text.slice(0, end))
      if (this.isHeld) return
      this.#text = this.#text.slice(end + 1)
    }
  }
}

class LineWriter implements FrameEncoder {
  text = ''

  get size(): number {
    return this.text.length
  }

  take(): readonly Uint8Array[] {
    const parts = this.text === '' ? [] : [Buffer.from(this.text, 'latin1')]
    this.text = ''
    return parts
  }
}
