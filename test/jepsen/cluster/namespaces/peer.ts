/** A process in a node's namespace that listens, dials others and sends text on command. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import process from 'node:process'
import { inside } from '../../../../jepsen-lite/cluster/namespaces/commands.ts'
import type { NodeNamespace } from '../../../../jepsen-lite/cluster/namespaces/topology.ts'
import { eventually } from '../../../support/eventually.ts'

export const PORT = 7100

const PROGRAM = `
const net = require('node:net')
let current
const take = (socket) => {
  current = socket
  socket.setNoDelay(true)
  socket.on('data', (bytes) => process.send({ heard: String(bytes) }))
  socket.on('error', ({ code }) => process.send({ ended: code }))
}
const server = net.createServer((socket) => {
  take(socket)
  process.send({ accepted: socket.remoteAddress })
})
server.listen(${PORT}, '0.0.0.0', () => process.send({ pid: process.pid }))
process.on('message', ({ dial, say }) => {
  if (dial === undefined) current.write(say)
  else take(net.connect(${PORT}, dial, () => process.send({ connected: dial })))
})
process.on('disconnect', () => process.exit())
`

interface Report {
  readonly pid?: number
  readonly heard?: string
  readonly accepted?: string
  readonly connected?: string
  readonly ended?: string
}

export class NamespacePeer {
  readonly namespace: NodeNamespace
  readonly child: ChildProcess
  /** The process id that the process itself reports. */
  pid = 0
  text = ''
  readonly accepted: string[] = []
  readonly connected: string[] = []
  /** Codes of the errors of its sockets. */
  readonly ended: string[] = []

  static async start(namespace: NodeNamespace): Promise<NamespacePeer> {
    const peer = new NamespacePeer(namespace)
    await eventually(() => peer.pid !== 0, { what: `the process in ${namespace.name} listens` })
    return peer
  }

  private constructor(namespace: NodeNamespace) {
    this.namespace = namespace
    const command: readonly string[] = [...inside(namespace.name), process.execPath, '-e', PROGRAM]
    const [program, ...args] = command as [string, ...string[]]
    this.child = spawn(program, args, { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
    this.child.on('message', (report: Report) => this.#onReport(report))
  }

  say(text: string): void {
    this.child.send({ say: text })
  }

  dial(address: string): void {
    this.child.send({ dial: address })
  }

  /** Connects this process to the other, and waits until both have the socket. */
  async connectTo(other: NamespacePeer): Promise<void> {
    this.dial(other.namespace.address)
    await eventually(() => this.connected.length > 0 && other.accepted.length > 0, { what: 'they are connected' })
  }

  async hears(text: string): Promise<void> {
    await eventually(() => this.text === text, {
      what: `${this.namespace.id} hears '${text.slice(0, 50)}'`,
    })
  }

  async endsWith(code: string): Promise<void> {
    await eventually(() => this.ended.includes(code), { what: `a socket of ${this.namespace.id} ends with ${code}` })
  }

  async die(): Promise<NodeJS.Signals | null> {
    if (this.child.exitCode === null && this.child.signalCode === null) {
      this.child.kill('SIGKILL')
      await once(this.child, 'exit')
    }
    return this.child.signalCode
  }

  #onReport({ pid, heard, accepted, connected, ended }: Report): void {
    if (pid !== undefined) this.pid = pid
    if (heard !== undefined) this.text += heard
    if (accepted !== undefined) this.accepted.push(accepted)
    if (connected !== undefined) this.connected.push(connected)
    if (ended !== undefined) this.ended.push(ended)
  }
}
