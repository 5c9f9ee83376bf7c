/** Three nodes that pass requests on, each with its own replica, and clients on fake sockets. */
import { Access } from '../../node/auth/access.ts'
import type { ClientSession } from '../../node/gateway/client-session.ts'
import { Machine } from '../../node/machine/index.ts'
import {
  decodeNotes,
  decodeReplies,
  decodeRequests,
  encodeNotes,
  encodeReplies,
  encodeRequests,
} from '../../node/peers/request-codec.ts'
import { Nonces } from '../../node/requests/nonces.ts'
import { Requests } from '../../node/requests/requests.ts'
import { FrameKind } from '../../wire/frame.ts'
import type { RepliedItem, RequestedItem } from '../../wire/frames/requests.ts'
import { ManualClock } from '../client/support/manual-clock.ts'
import { type Client, World } from '../machine/support/world.ts'
import { FakeSocket, sessionOn, turn } from './fake-client.ts'

const nonces = new Nonces()
export const anonymous = new Access([]).authenticateSync({})!

export const ids = ['n1', 'n2', 'n3']
export const message = Uint8Array.of(1)
export const answer = Uint8Array.of(9)
const clusters: Cluster[] = []

export function stopClusters(): void {
  for (const cluster of clusters.splice(0)) for (const node of cluster.nodes.values()) node.requests.stop()
}

/** A node with its own replica. The test decides when this replica applies entries. */
class TestNode {
  readonly id: string
  readonly #cluster: Cluster
  machine = new Machine()
  requests: Requests
  ready = true
  #applied = 0
  readonly #sessions = new Map<number, { readonly session: ClientSession; readonly socket: FakeSocket }>()

  constructor(id: string, cluster: Cluster) {
    this.id = id
    this.#cluster = cluster
    this.requests = this.#start()
  }

  #start(): Requests {
    const { clock } = this.#cluster
    const peer = (to: string) =>
      this.#cluster.cut.has(to) || this.#cluster.cut.has(this.id) ? undefined : this.#cluster.on(to)
    return new Requests({
      peerTimeoutMs: 1_000,
      graceMs: 1_000,
      generateNonce: () => this.#cluster.drawn.shift() ?? nonces.next(),
      node: this.id,
      clock,
      replica: this,
      gateway: { session: (id) => this.#sessions.get(id)?.session },
      mesh: {
        connected: (to) => peer(to) !== undefined,
        sendRequests: (to, rows) => {
          this.#cluster.sent.push(`requests of ${this.id} to ${to}`)
          peer(to)?.requests.onRequests(this.id, decodeRequests(encodeRequests(rows)))
          return peer(to) !== undefined
        },
        sendReplies: (to, rows) => {
          this.#cluster.sent.push(`replies of ${this.id} to ${to}`)
          peer(to)?.requests.onReplies(decodeReplies(encodeReplies(rows)))
          return peer(to) !== undefined
        },
        mayOvertake: () => false,
        sendNotes: (to, rows) => {
          this.#cluster.sent.push(`notes of ${this.id} to ${to}`)
          peer(to)?.requests.onNotes(this.id, decodeNotes(encodeNotes(rows)))
          return peer(to) !== undefined
        },
      },
    })
  }

  /** Lets the replica catch up with everything that is committed. */
  async barrier(): Promise<number> {
    this.#cluster.sent.push(`barrier of ${this.id}`)
    this.apply(this.#cluster.world.entries.length)
    return this.#applied
  }

  /** Starts the node's process again. Its replica is empty then. */
  restart(): void {
    this.requests.stop()
    this.machine = new Machine()
    this.#applied = 0
    this.#sessions.clear()
    this.ready = false
    this.requests = this.#start()
  }

  apply(through: number): void {
    for (; this.#applied < through; this.#applied++) {
      const index = this.#applied + 1
      for (const effect of this.machine.apply(index, 1, this.#cluster.world.entries[this.#applied]!)) {
        if (effect.type === 'attached' && effect.to.node === this.id && this.ready) this.#open(effect.to)
        if (effect.type === 'detached' && effect.to.node === this.id) {
          this.#sessions.get(effect.to.session)?.session.flush()
          this.#sessions.delete(effect.to.session)
        }
        this.requests.perform(effect)
      }
    }
  }

  #open(to: { session: number; node: string; bootId: number; epoch: number }): void {
    const socket = new FakeSocket()
    const requests = { unseen: (items: readonly RequestedItem[]) => this.requests.unseen(items) }
    const user = this.#cluster.logins.get(to.session) ?? anonymous
    const session = sessionOn(socket, { requests }, { ...to, bufferBytesMax: 1_000_000, user })
    this.#sessions.set(to.session, { session, socket })
    this.#cluster.sockets.set(`${to.session} ${this.id}`, socket)
  }

  session(client: Client): ClientSession {
    return this.#sessions.get(client.session)!.session
  }
}

export class Cluster {
  readonly world = new World()
  readonly clock = new ManualClock()
  /** Messages that nodes have sent, and barriers that they have asked for, in order. */
  readonly sent: string[] = []
  /** The next nonces. They also decide which responders are picked. After these, nonces are random. */
  readonly drawn: number[] = []
  /** Nodes that cannot be reached. */
  readonly cut = new Set<string>()
  /** The sockets by session and node, including those of former attachments. */
  readonly sockets = new Map<string, FakeSocket>()
  /** The users of the sessions that are not anonymous. */
  readonly logins = new Map<number, typeof anonymous>()
  readonly nodes: ReadonlyMap<string, TestNode> = new Map(ids.map((id) => [id, new TestNode(id, this)]))

  constructor() {
    clusters.push(this)
  }

  on(id: string): TestNode {
    return this.nodes.get(id)!
  }

  /** Lets all nodes except these apply everything. */
  catchUp(...but: string[]): void {
    for (const [id, node] of this.nodes) if (!but.includes(id)) node.apply(this.world.entries.length)
  }

  client(node: string): Client {
    const client = this.world.open({ node })
    this.catchUp()
    return client
  }

  responder(node: string): Client {
    const client = this.client(node)
    client.control({ type: 'listen', pattern: 'a' })
    this.catchUp()
    return client
  }

  move(client: Client, node: string, ...but: string[]): void {
    client.attach([], { node })
    this.catchUp(...but)
  }

  ask(client: Client, node: string, request = 1): void {
    const { requests } = this.on(node)
    requests.ask(this.on(node).session(client), [[request, 'a', 60_000, message]])
  }

  async requested(client: Client, node: string): Promise<RequestedItem[]> {
    return (await this.#rows(client, node, FrameKind.requested)) as RequestedItem[]
  }

  async replied(client: Client, node: string): Promise<RepliedItem[]> {
    return (await this.#rows(client, node, FrameKind.replied)) as RepliedItem[]
  }

  async #rows(client: Client, node: string, kind: number): Promise<unknown[]> {
    for (let i = 0; i < 6; i++) await turn()
    return (this.sockets.get(`${client.session} ${node}`)!.values(kind) as unknown[][]).flat()
  }
}
