/**
 * A small model of how a cluster handles sequenced publishes. It applies each session's sequences once and in order,
 * keeps rejections until they are acknowledged, and keeps its state when sockets break. It rejects every body that is
 * divisible by seven.
 */
import type { OutcomeNotice } from '../../../wire/frames/session.ts'
import type { ReceivedPublish, ScriptedNode } from './scripted-node.ts'

interface SessionState {
  lastSequence: number
  readonly applied: { readonly sequence: number; readonly body: number }[]
  outcomes: OutcomeNotice[]
  reported: number
}

export class SequenceModel {
  readonly #node: ScriptedNode
  readonly #sessions = new Map<number, SessionState>()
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
    return [...this.#sessions].flatMap(([session, { applied }]) =>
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
  report(): void {
    const state = this.#sessions.get(this.#session)
    if (state === undefined || !this.#node.socket.isOpen) return
    for (const outcome of state.outcomes) if (outcome.sequence > state.reported) this.#node.socket.outcome(outcome)
    if (state.lastSequence > state.reported) this.#node.socket.confirm(state.lastSequence)
    state.reported = state.lastSequence
  }

  /** Breaks the socket. Up to `survivors` of the frames that had arrived are applied nevertheless. */
  drop(survivors: number): void {
    this.apply(survivors)
    this.#read = this.#node.publishes.length
    if (!this.#node.socket.isOver) this.#node.socket.break('ECONNRESET')
  }

  /** Completes the handshake, if the client is connecting. `isLost` rejects its session as lost. */
  handshake(isLost: boolean): void {
    const { socket } = this.#node
    if (socket.isOver || socket.isOpen) return
    socket.open()
    const { session } = this.#node.hellos.at(-1)!
    if (session !== undefined && isLost) return socket.fault('SessionLost')
    this.#session = session ?? this.#session + 4096
    let state = this.#sessions.get(this.#session)
    if (state === undefined) {
      state = { lastSequence: 0, applied: [], outcomes: [], reported: 0 }
      this.#sessions.set(this.#session, state)
    }
    state.reported = state.lastSequence
    const { lastSequence, outcomes } = state
    this.#epoch = this.#node.epoch + 1
    socket.welcome({ session: this.#session, lastSequence, outcomes })
  }

  #applyFrame({ session, sequence, seen, bodies }: ReceivedPublish): void {
    const state = this.#sessions.get(session)
    if (state === undefined || session !== this.#session) throw new Error(`a frame for session ${session}`)
    if (sequence > state.lastSequence + 1) throw new Error(`a gap: ${sequence} after ${state.lastSequence}`)
    if (seen > state.reported) throw new Error(`seen ${seen}, told ${state.reported}`)
    state.outcomes = state.outcomes.filter((outcome) => outcome.sequence > seen)
    bodies.forEach((body, i) => {
      if (sequence + i <= state.lastSequence) return
      state.lastSequence = sequence + i
      if ((body as number) % 7 === 0) state.outcomes.push({ sequence: sequence + i, code: 'LimitExceeded' })
      else state.applied.push({ sequence: sequence + i, body: body as number })
    })
  }
}
