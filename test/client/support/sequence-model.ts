/**
 * A small model of how a cluster handles sequenced publishes. It applies each session's sequences once and in order,
 * keeps rejections until they are acknowledged, and keeps its state when sockets break. It rejects every body that is
 * divisible by seven.
 */
import type { OutcomeNotice } from '../../../wire/frames/session.ts'
import type { ReceivedPublish, ScriptedNode } from './scripted-node.ts'

interface SessionBook {
  lastSequence: number
  readonly applied: { readonly sequence: number; readonly body: number }[]
  outcomes: OutcomeNotice[]
  told: number
}

export class Judge {
  readonly #node: ScriptedNode
  readonly #books = new Map<number, SessionBook>()
  #session = 0
  #epoch = 0
  /** How many of the node's frames were handled. */
  #read = 0

  constructor(node: ScriptedNode) {
    this.#node = node
    Object.assign(node.auto, { open: false, welcome: false })
  }

  /** Every body that was applied, with the id that its publisher must get. */
  get applied(): { readonly id: string; readonly body: number }[] {
    return [...this.#books].flatMap(([session, { applied }]) =>
      applied.map(({ sequence, body }) => ({ id: `0-${session}-${sequence}`, body })),
    )
  }

  /** Applies up to `frames` of the frames that have arrived. Throws on frames that a client must never send. */
  apply(frames: number): void {
    for (let i = 0; i < frames; i++) {
      const frame = this.#node.publishes[this.#read]
      if (frame === undefined) return
      this.#read++
      if (frame.epoch === this.#epoch) this.#applyFrame(frame)
    }
  }

  /** Sends the client the outcomes since the last call. */
  tell(): void {
    const book = this.#books.get(this.#session)
    if (book === undefined || !this.#node.socket.isOpen) return
    for (const outcome of book.outcomes) if (outcome.sequence > book.told) this.#node.socket.outcome(outcome)
    if (book.lastSequence > book.told) this.#node.socket.confirm(book.lastSequence)
    book.told = book.lastSequence
  }

  /** Breaks the socket. Up to `survivors` of the frames that had arrived are applied nevertheless. */
  drop(survivors: number): void {
    this.apply(survivors)
    this.#read = this.#node.publishes.length
    if (!this.#node.socket.isOver) this.#node.socket.break('ECONNRESET')
  }

  /** Completes the handshake, if the client is connecting. `isLost` rejects its session as lost. */
  greet(isLost: boolean): void {
    const { socket } = this.#node
    if (socket.isOver || socket.isOpen) return
    socket.open()
    const { session } = this.#node.hellos.at(-1)!
    if (session !== undefined && isLost) return socket.fault('SessionLost')
    this.#session = session ?? this.#session + 4096
    let book = this.#books.get(this.#session)
    if (book === undefined) {
      book = { lastSequence: 0, applied: [], outcomes: [], told: 0 }
      this.#books.set(this.#session, book)
    }
    book.told = book.lastSequence
    const { lastSequence, outcomes } = book
    this.#epoch = this.#node.epoch + 1
    socket.welcome({ session: this.#session, lastSequence, outcomes })
  }

  #applyFrame({ session, sequence, seen, bodies }: ReceivedPublish): void {
    const book = this.#books.get(session)
    if (book === undefined || session !== this.#session) throw new Error(`a frame for session ${session}`)
    if (sequence > book.lastSequence + 1) throw new Error(`a gap: ${sequence} after ${book.lastSequence}`)
    if (seen > book.told) throw new Error(`seen ${seen}, told ${book.told}`)
    book.outcomes = book.outcomes.filter((outcome) => outcome.sequence > seen)
    bodies.forEach((body, i) => {
      if (sequence + i <= book.lastSequence) return
      book.lastSequence = sequence + i
      if ((body as number) % 7 === 0) book.outcomes.push({ sequence: sequence + i, code: 'LimitExceeded' })
      else book.applied.push({ sequence: sequence + i, body: body as number })
    })
  }
}
