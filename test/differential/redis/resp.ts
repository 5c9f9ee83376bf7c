/** A client that keeps the exact type of each reply, which libraries hide. Texts have one character for each byte. */
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { encodeRequest } from '../../adapters/redis/cluster.ts'

/** A simple value is its line, such as `:7` or `*-1`, and a string is `$` and its text. An aggregate begins with its type. */
export type Value = string | Value[]
export type Command = readonly string[]

const MARKER = 'end of the batch'

export class RespSocket {
  readonly #socket: Socket
  readonly #chunks: AsyncIterator<string>
  #text = ''

  static async open(port: number): Promise<RespSocket> {
    const socket = connect({ port, host: '127.0.0.1', noDelay: true })
    await once(socket, 'connect')
    return new RespSocket(socket)
  }

  private constructor(socket: Socket) {
    this.#socket = socket
    this.#chunks = socket.setEncoding('latin1')[Symbol.asyncIterator]()
  }

  /** Sends the commands as one pipeline. Resolves with their replies, and with the messages that have come meanwhile. */
  async exchange(commands: readonly Command[]): Promise<Value[]> {
    const encode = (command: Command) => encodeRequest(...command.map((word) => Buffer.from(word, 'latin1')))
    this.#socket.write(Buffer.concat([...commands, ['PING', MARKER]].map(encode)))
    const values: Value[] = []
    for (;;) {
      const value = await this.#value()
      if ([value].flat().includes(`$${MARKER}`)) return values
      values.push(value)
    }
  }

  async close(): Promise<void> {
    this.#socket.destroy()
  }

  async #value(): Promise<Value> {
    while (!this.#text.includes('\r\n')) await this.#receive()
    const line = await this.#take(this.#text.indexOf('\r\n'))
    const [type, length] = [line[0]!, Number(line.slice(1))]
    if (length < 0 || !'$=*%~>'.includes(type)) return line
    if ('$='.includes(type)) return type + (await this.#take(length))
    const items: Value[] = [type]
    while (items.length <= (type === '%' ? 2 * length : length)) items.push(await this.#value())
    return items
  }

  /** Also takes the line break after the bytes. */
  async #take(length: number): Promise<string> {
    while (this.#text.length < length + 2) await this.#receive()
    const taken = this.#text.slice(0, length)
    this.#text = this.#text.slice(length + 2)
    return taken
  }

  async #receive(): Promise<void> {
    const { done, value } = await this.#chunks.next()
    if (done) throw new Error('the server has closed the connection')
    this.#text += value
  }
}
