/**
 * A simulated client process: the production SDK on simulated sockets and its own clock. It may die at any moment, and
 * is then replaced.
 */

import type { Clock } from '../../client/base/clock.ts'
import type { OpenSocket } from '../../client/connection/socket.ts'
import { type Client, type ConnectOptions, connectWith } from '../../client/index.ts'
import { FrameKind, viewOf } from '../../wire/frame.ts'
import { readSettleItem, SettleOutcome, settleItemCount } from '../../wire/frames/settle.ts'
import { NodeClock } from '../simulation/node-clock.ts'
import type { Random } from '../support/random.ts'
import type { Network } from './network.ts'
import type { Host, SimulatedSocket } from './socket.ts'

/** The timeout of a dial that gets no response, roughly as in a TCP stack. */
const DIAL_MS = 10_000

function returnsMessages(frame: Uint8Array): boolean {
  if (frame[0] !== FrameKind.settle) return false
  const view = viewOf(frame)
  const items = Array.from({ length: settleItemCount(view, 0, frame.length, true) ?? 0 }, (_, i) =>
    readSettleItem(view, 0, i),
  )
  return items.some(({ outcome }) => outcome === SettleOutcome.returned)
}

export class SimulatedClient {
  readonly name: string
  readonly host: Host
  readonly clock: Clock
  /** Called when the client releases messages that no handler has received. */
  onReturn = () => {}
  readonly #network: Network

  constructor(name: string, network: Network, random: Random, clockSkew: number) {
    const speed = 1 + random.between(-clockSkew, clockSkew)
    const clock = new NodeClock(network.scheduler, random.below(1e6), speed)
    this.name = name
    this.#network = network
    this.host = { name, clock, alive: true }
    this.clock = {
      now: () => clock.now(),
      wallMs: () => Math.floor(clock.now()),
      setTimer: (ms, callback) => clock.setTimer(ms, callback),
      defer: (callback) => clock.defer(callback),
      random: () => random.fraction(),
    }
  }

  get areNodesDistant(): boolean {
    return this.#network.distance !== undefined
  }

  /** `servers`: names of nodes. */
  connect(options: ConnectOptions): Promise<Client> {
    return connectWith(this.#openSocket, { name: this.name, logger: false, ...options }, this.clock)
  }

  /** Opens a socket to another listener than the SDK's. Resolves with undefined if that fails. */
  dial(server: string, listener: string, timeoutMs: number): Promise<SimulatedSocket | undefined> {
    return new Promise((resolve) => {
      const handlers = { onOpen: resolve, onRefused: () => {}, onClose: () => resolve(undefined) }
      this.#network.dial(this.host, server, listener, timeoutMs, handlers)
    })
  }

  breakSockets(): void {
    for (const node of this.#network.partners(this.name)) this.#network.break(this.name, node)
  }

  kill(): void {
    this.host.clock.kill()
    this.#network.died(this.host, false)
  }

  readonly #openSocket: OpenSocket = (server, handlers) => {
    let socket: SimulatedSocket | undefined
    let isOver = false
    let reason = 'the socket closed'
    this.#network.dial(this.host, server, 'client', DIAL_MS, {
      onOpen: (opened) => {
        if (isOver) return opened.terminate()
        socket = opened
        opened.receive = (frame) => handlers.onFrame(frame)
        handlers.onOpen()
      },
      onRefused: () => {
        reason = 'refused'
      },
      onClose: () => handlers.onClose(reason),
    })
    return {
      send: (frame) => {
        if (returnsMessages(frame)) this.onReturn()
        socket?.send(frame)
      },
      close: () => {
        isOver = true
        socket?.close()
      },
      terminate: () => {
        isOver = true
        socket?.terminate()
      },
    }
  }
}
