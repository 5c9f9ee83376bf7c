/** A custom protocol at a node. Its listener uses the cluster through the SDK like any client. */
import { connect, createServer, type Server, type Socket } from 'node:net'
import { createInterface } from 'node:readline'
import { expect, it } from 'vitest'
import type { Client } from '../../client/index.ts'
import type { Listener } from '../../node/listeners/listener.ts'
import { Node } from '../../node/server.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts, realDiskFolder } from '../support/place.ts'

/**
 * `pub TOPIC TEXT` is answered with `ok` when the message is confirmed. After `sub TOPIC`, each message comes as
 * `msg TOPIC TEXT`.
 */
class LineListener implements Listener {
  readonly #node: Node
  readonly #port: number
  readonly #sockets = new Set<Socket>()
  readonly #server: Server = createServer((socket) => void this.#serve(socket))

  constructor(node: Node, port: number) {
    this.#node = node
    this.#port = port
  }

  start(): Promise<void> {
    return new Promise((resolve, reject) => this.#server.once('error', reject).listen(this.#port, '127.0.0.1', resolve))
  }

  stop(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()))
    for (const socket of this.#sockets) socket.end('bye\n')
    return closed
  }

  async #serve(socket: Socket): Promise<void> {
    this.#sockets.add(socket)
    const client = await this.#node.connect()
    socket.once('close', () => {
      this.#sockets.delete(socket)
      void client.close()
    })
    for await (const line of createInterface(socket)) await this.#execute(client, socket, line.split(' '))
  }

  async #execute(client: Client, socket: Socket, [verb, topic = '', ...words]: string[]): Promise<void> {
    if (verb === 'pub') await client.publish(topic, words.join(' '))
    else await client.subscribe(topic, (message) => void socket.write(`msg ${message.topic} ${message.body}\n`))
    socket.write('ok\n')
  }
}

/** A client of this protocol, and the lines that it has received. */
class Caller {
  readonly lines: string[] = []
  isClosed = false
  readonly #socket: Socket

  constructor(port: number) {
    this.#socket = connect(port, '127.0.0.1')
    createInterface(this.#socket).on('line', (line) => void this.lines.push(line))
    this.#socket.once('close', () => {
      this.isClosed = true
    })
  }

  async send(line: string): Promise<void> {
    const answers = () => this.lines.filter((each) => each === 'ok').length
    const before = answers()
    this.#socket.write(`${line}\n`)
    await eventually(() => answers() > before)
  }
}

async function startWithLines(): Promise<{ readonly node: Node; readonly lines: number }> {
  const [own, lines] = (await freePorts(2)) as [number, number]
  const place = { id: 'n1', listen: `127.0.0.1:${own}`, cluster: { n1: `ws://127.0.0.1:${own}` } }
  const options = { ...place, dataDir: realDiskFolder(), logger: false } as const
  const node = await Node.start(options, { doors: (started) => [new LineListener(started, lines)] })
  closeAfterTest({ close: () => node.stop() })
  await node.ready()
  return { node, lines }
}

it('connects its callers through the cluster, and closes their sockets when the node stops', async () => {
  const { node, lines } = await startWithLines()
  const [reader, writer] = [new Caller(lines), new Caller(lines)]
  await reader.send('sub greetings.*')
  await writer.send('pub greetings.first hello there')
  await eventually(() => reader.lines.includes('msg greetings.first hello there'))
  await node.stop()
  await eventually(() => reader.isClosed && writer.isClosed)
  expect([reader.lines.at(-1), writer.lines.at(-1)]).toEqual(['bye', 'bye'])
})

it('fails the start of the node when its port is in use, and leaves nothing open', async () => {
  const { lines } = await startWithLines()
  const [own] = (await freePorts(1)) as [number]
  const options = {
    id: 'n1',
    listen: `127.0.0.1:${own}`,
    cluster: { n1: `ws://127.0.0.1:${own}` },
    dataDir: realDiskFolder(),
    logger: false,
  } as const
  const doors = (started: Node) => [new LineListener(started, lines)]
  await expect(Node.start(options, { doors })).rejects.toThrow('EADDRINUSE')
  const node = await Node.start(options)
  await node.stop()
})
