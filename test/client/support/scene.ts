/** A client on a scripted node, with a clock that the test controls. */
import { type Client, type ConnectOptions, connectWith } from '../../../client/index.ts'
import { ManualClock } from './manual-clock.ts'
import { ScriptedNode } from './scripted-node.ts'

export interface Scene {
  readonly node: ScriptedNode
  readonly clock: ManualClock
  readonly client: Client
}

/** The client sends no `requireQueue` unless a test asks for it, so that a plain publish has no attributes. */
export async function connected(
  options: Partial<ConnectOptions> = {},
  prepare: (node: ScriptedNode, clock: ManualClock) => void = () => {},
): Promise<Scene> {
  const node = new ScriptedNode()
  const clock = new ManualClock()
  prepare(node, clock)
  const connecting = connectWith(
    node.openSocket,
    { servers: ['ws://a:1', 'ws://b:2'], logger: false, requireQueue: false, ...options },
    clock,
  )
  await clock.settle()
  return { node, clock, client: await connecting }
}

/** The state of a promise so far. */
export function watched<T>(promise: Promise<T>): { value: T | undefined; error: unknown; isSettled: boolean } {
  const state = { value: undefined as T | undefined, error: undefined as unknown, isSettled: false }
  promise.then(
    (value) => Object.assign(state, { value, isSettled: true }),
    (error: unknown) => Object.assign(state, { error, isSettled: true }),
  )
  return state
}

/** Breaks the socket. No node answers until `reopen`. */
export async function lose({ node, clock }: Pick<Scene, 'node' | 'clock'>): Promise<void> {
  node.auto.open = false
  node.socket.break('ECONNRESET')
  await clock.settle()
}

/** Lets the next attempt reach a node. The test sends the welcome. */
export async function reopen({ node, clock }: Pick<Scene, 'node' | 'clock'>): Promise<void> {
  node.auto.welcome = false
  while (node.socket.isOver) await clock.advance(10)
  node.socket.open()
  await clock.settle()
}

/** Publishes numbers without waiting for any outcome. */
export function publishAll(client: Client, count: number, from = 1) {
  return Array.from({ length: count }, (_, i) => watched(client.publish('a.b', from + i)))
}
