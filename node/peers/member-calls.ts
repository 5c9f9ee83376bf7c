/**
 * Calls between nodes that need no link in the mesh: a node asks to join, to move or to leave, or the leader checks who
 * answers at an address. Each call has a socket of its own. The handshake carries the call, one frame carries the
 * answer, and the caller closes the socket.
 */
import { type ErrorCode, isErrorCode } from '../../wire/errors.ts'
import { isObject } from '../../wire/guards.ts'
import { decode } from '../../wire/values/msgpack.ts'
import { parseMemberUrl } from '../config/address.ts'
import { Dialing, type MemberCall, type PeerIdentity } from './handshake.ts'
import type { MeshOptions, PeerSocket } from './mesh-options.ts'

/** A call may take this many handshake timeouts: its own handshake, the leader's dial in return, and the commit. */
export const CALL_TIMEOUTS = 3

export interface CallAnswer {
  /** The leader, if the answering node knows it and its address. */
  readonly leader?: { readonly id: string; readonly url: string } | undefined
  /** True if the leader has committed what the caller asked for, now or earlier. */
  readonly isDone?: boolean | undefined
  /** Why the leader has not done it. `Forbidden` means that the caller's directory was removed. */
  readonly refusal?: { readonly code: ErrorCode; readonly message: string } | undefined
}

export interface CallResult {
  /** The node that has answered. */
  readonly peer: PeerIdentity
  readonly answer: CallAnswer
}

/** Throws an Error if the frame is malformed. */
function decodeAnswer(frame: Uint8Array): CallAnswer {
  const answer = decode(frame)
  const { leader, refusal } = isObject(answer) ? answer : { leader: null, refusal: null }
  const hasLeader = isObject(leader) && typeof leader.id === 'string' && parseMemberUrl(leader.url) !== undefined
  const hasRefusal = isObject(refusal) && isErrorCode(refusal.code) && typeof refusal.message === 'string'
  if ((hasLeader || leader === undefined) && (hasRefusal || refusal === undefined)) return answer as CallAnswer
  throw new Error('not an answer to a call')
}

export class MemberCaller {
  readonly #options: MeshOptions
  /** The functions that end the calls in progress. */
  readonly #pending = new Set<(why: string) => void>()
  #isStopped = false

  constructor(options: MeshOptions) {
    this.#options = options
  }

  /** Resolves with the reason if the node at `url` gives no answer. Never rejects. */
  call(url: string, call: MemberCall): Promise<CallResult | string> {
    const { clock, dial, handshakeTimeoutMs } = this.#options
    if (this.#isStopped) return Promise.resolve('this node is stopped')
    return new Promise((resolve) => {
      let socket: PeerSocket | undefined
      const end = (result: CallResult | string): void => {
        this.#pending.delete(end)
        cancelTimer()
        resolve(result)
        socket?.terminate()
      }
      const timeoutMs = (call === 'identify' ? 1 : CALL_TIMEOUTS) * handshakeTimeoutMs
      const cancelTimer = clock.setTimer(timeoutMs, () => end('it does not answer'))
      this.#pending.add(end)
      dial(url, handshakeTimeoutMs, {
        onOpen: (opened) => {
          socket = opened
          if (this.#pending.has(end)) this.#converse(opened, call, end)
          else opened.terminate()
        },
        onRefused: () => {},
        onClose: (why) => end(why?.replace(/^Error: /, '') || 'it closed the connection without giving a reason'),
      })
    })
  }

  stop(): void {
    this.#isStopped = true
    for (const end of this.#pending) end('this node is stopped')
  }

  #converse(socket: PeerSocket, call: MemberCall, end: (result: CallResult | string) => void): void {
    const handshake = new Dialing(this.#options, { call })
    socket.fail = (error) => end(String(error).replace(/^Error: /, ''))
    socket.receive = (challenge) => {
      socket.send(handshake.answer(challenge))
      socket.receive = (reply) => {
        const peer = handshake.complete(reply)
        socket.receive = (frame) => end({ peer, answer: decodeAnswer(frame) })
      }
    }
  }
}
