/**
 * A node that stops takes leave of the others, so that no request or reply is on its way to it when its links close.
 * There are two stages. Every peer confirms each stage behind everything that it has sent before.
 *
 * 1. The node gets no more requests, since its sessions are elsewhere. Once all peers have confirmed, they have also
 *    taken in the requests that were handed over.
 * 2. The node gets no more replies. A peer that has a reply for one of its former clients sends the reply to that
 *    client's new node.
 *
 * The node does not wait for a peer that is late. A request or reply that such a peer sends then may be lost.
 */
import type { Clock } from '../../raft/index.ts'
import type { Mesh } from '../peers/mesh.ts'
import type { PartingStage, VolatileNote } from '../peers/request-codec.ts'

export type FarewellNote = Extract<VolatileNote, { type: 'parting' | 'partingSeen' }>

/** The time that the peers have to confirm one stage, milliseconds. */
const CONFIRM_MS = 500

export interface FarewellOptions {
  readonly clock: Clock
  readonly mesh: Pick<Mesh, 'sendNotes'>
}

export class Farewell {
  readonly #options: FarewellOptions
  /** The stage that each leaving node has reached. */
  readonly #others = new Map<string, PartingStage>()
  /** Peers that have not confirmed this node's own stage yet. */
  readonly #unconfirmed = new Set<string>()
  #own: PartingStage | 0 = 0
  #onConfirmed = () => {}

  constructor(options: FarewellOptions) {
    this.#options = options
  }

  /** The stage that the node has reached; 0 while it stays. */
  stageOf(node: string): PartingStage | 0 {
    return this.#others.get(node) ?? 0
  }

  /** Some node is leaving. */
  get isAnyone(): boolean {
    return this.#others.size > 0
  }

  /** Takes leave of these nodes. Never rejects. */
  async leave(nodes: readonly string[]): Promise<void> {
    await this.#tell(nodes, 1)
    await this.#tell(nodes, 2)
  }

  /** Tells the last stage again. Resolves when the nodes have confirmed it, and so taken in all that was sent before. */
  repeat(nodes: readonly string[]): Promise<void> {
    return this.#tell(nodes, 2)
  }

  /**
   * Takes another node's note. `settle` is called before the note is confirmed: everything for that node has to leave
   * before.
   */
  receive(from: string, { type, stage }: FarewellNote, settle: () => void): void {
    if (type === 'partingSeen') {
      if (stage === this.#own) this.#confirmed(from)
      return
    }
    this.#others.set(from, stage)
    settle()
    this.#send(from, { type: 'partingSeen', stage })
  }

  /** No link to the node is left. When the node comes back, its process is a new one. */
  lost(node: string): void {
    this.#others.delete(node)
    this.#confirmed(node)
  }

  #tell(nodes: readonly string[], stage: PartingStage): Promise<void> {
    this.#own = stage
    return new Promise((resolve) => {
      const cancel = this.#options.clock.setTimer(CONFIRM_MS, () => this.#onConfirmed())
      this.#onConfirmed = () => {
        cancel()
        this.#unconfirmed.clear()
        this.#onConfirmed = () => {}
        resolve()
      }
      for (const node of nodes) this.#unconfirmed.add(node)
      for (const node of nodes) if (!this.#send(node, { type: 'parting', stage })) this.#confirmed(node)
      if (nodes.length === 0) this.#onConfirmed()
    })
  }

  #send(node: string, note: FarewellNote): boolean {
    return this.#options.mesh.sendNotes(node, [note])
  }

  #confirmed(node: string): void {
    if (this.#unconfirmed.delete(node) && this.#unconfirmed.size === 0) this.#onConfirmed()
  }
}
