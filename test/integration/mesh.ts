/**
 * Real nodes on loopback in this process, and their clients. Clients are closed after their test. So is a mesh that is
 * passed to `closeAfterTest`. Other meshes are closed when their file ends.
 */
import { rmSync } from 'node:fs'
import path from 'node:path'
import { type Client, type ConnectOptions, connect } from '../../client/index.ts'
import { type MeshNode, type NodeOptions, startNode } from '../../node/index.ts'
import { agreedLeader, agreedState } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { freePorts, realDiskFolder, SMALL_SEGMENT_BYTES } from '../support/place.ts'

/** Options of one node or of all nodes. The mesh sets the others itself. */
export type MeshNodeOptions = Omit<NodeOptions, 'id' | 'listen' | 'dataDir' | 'cluster'>

export class LoopbackMesh {
  readonly ids: readonly string[]
  readonly #folder = realDiskFolder()
  readonly #members: Readonly<Record<string, string>>
  readonly #options: MeshNodeOptions
  readonly #nodes = new Map<string, MeshNode>()

  private constructor(members: Readonly<Record<string, string>>, options: MeshNodeOptions) {
    this.#members = members
    this.ids = Object.keys(members)
    this.#options = options
  }

  /** A mesh whose nodes are not started yet. */
  static async prepare(options: MeshNodeOptions = {}, count = 3): Promise<LoopbackMesh> {
    const ports = await freePorts(count)
    const members = Object.fromEntries(ports.map((port, i) => [`n${i + 1}`, `ws://127.0.0.1:${port}`]))
    return new LoopbackMesh(members, { thread: false, logger: false, segmentBytes: SMALL_SEGMENT_BYTES, ...options })
  }

  /** Starts a mesh. Resolves when all its nodes are ready. */
  static async start(options: MeshNodeOptions = {}, count = 3): Promise<LoopbackMesh> {
    const mesh = await LoopbackMesh.prepare(options, count)
    await Promise.all(mesh.ids.map((id) => mesh.startNode(id)))
    await mesh.ready()
    return mesh
  }

  /** Bootstraps a cluster with this many members. The other nodes do not run, but all members have their addresses. */
  static async startWithSpares(options: MeshNodeOptions, members: number, spares: number): Promise<LoopbackMesh> {
    const mesh = await LoopbackMesh.prepare(options, members + spares)
    const founders = mesh.ids.slice(0, members)
    const cluster = Object.fromEntries(founders.map((id) => [id, mesh.url(id)]))
    await Promise.all(founders.map((id) => mesh.startNode(id, { cluster })))
    await mesh.ready()
    for (const id of founders) {
      await mesh.stopNode(id)
      await mesh.startNode(id)
      await mesh.ready()
    }
    return mesh
  }

  /** Resolves when all nodes that run are ready. */
  async ready(): Promise<void> {
    await Promise.all([...this.#nodes.values()].map((node) => node.ready()))
  }

  /** The addresses of all nodes, whether or not they run. */
  get urls(): string[] {
    return Object.values(this.#members)
  }

  get runningUrls(): string[] {
    return [...this.#nodes.keys()].map((id) => this.url(id))
  }

  url(id: string): string {
    return this.#members[id]!
  }

  node(id: string): MeshNode {
    const node = this.#nodes.get(id)
    if (node === undefined) throw new Error(`${id} does not run`)
    return node
  }

  dataDir(id: string): string {
    return path.join(this.#folder, id)
  }

  /** Starts a node, for the first time or again with its old directory. */
  async startNode(id: string, options: Partial<NodeOptions> = {}): Promise<MeshNode> {
    const place = { id, listen: new URL(this.url(id)).host, dataDir: this.dataDir(id), cluster: this.#members }
    const node = await startNode({ ...this.#options, ...place, ...options })
    this.#nodes.set(id, node)
    return node
  }

  async stopNode(id: string): Promise<void> {
    const node = this.node(id)
    this.#nodes.delete(id)
    await node.stop()
  }

  /** Stops all nodes, and then starts them again. Resolves when they are ready. */
  async restart(): Promise<void> {
    for (const id of this.ids) await this.stopNode(id)
    await Promise.all(this.ids.map((id) => this.startNode(id)))
    await this.ready()
  }

  /** The id of the node that all running nodes follow. */
  leader(): Promise<string> {
    return agreedLeader(this.runningUrls)
  }

  /** Returns a client that uses only this node. */
  client(id: string, options: Partial<ConnectOptions> = {}): Promise<Client> {
    return this.clientOf([this.url(id)], options)
  }

  /** Returns a client that tries these servers in turn. Default: all nodes. */
  async clientOf(servers: string[] = this.urls, options: Partial<ConnectOptions> = {}): Promise<Client> {
    return closeAfterTest(await connect({ servers, ...options }))
  }

  agreedState(): Promise<string> {
    return agreedState(this.runningUrls)
  }

  async close(): Promise<void> {
    await Promise.all([...this.#nodes.values()].map((node) => node.stop()))
    this.#nodes.clear()
    rmSync(this.#folder, { recursive: true, force: true })
  }
}
