/** A caller and services on a `TestMesh`, with handlers that take virtual time. */
import { onTestFinished } from 'vitest'
import { sleep } from '../../../client/base/timeouts.ts'
import { Client } from '../../../client/client.ts'
import type { ConnectOptions, MeshError } from '../../../client/index.ts'
import { TestMesh } from '../../../node/testing/index.ts'

export async function services() {
  const mesh = await TestMesh.start()
  onTestFinished(() => mesh.close())
  const errors: string[] = []
  const logger = { debug() {}, info() {}, warn() {}, error: (text: string) => void errors.push(text) }
  const connect = (options: Omit<ConnectOptions, 'servers'> = {}) => mesh.connect({ logger, ...options })
  const [caller, service] = [await connect(), await connect({ name: 'service' })]
  const { clock } = Client.sessionOf(service)
  const take = (ms: number, signal?: AbortSignal) => sleep(clock, ms, signal)

  /** Sends a request each `everyMs`, and returns how each has ended, in their order. */
  async function load(topic: string, count: number, everyMs: number, timeoutMs: number): Promise<string[]> {
    const calls: Promise<string>[] = []
    for (let i = 0; i < count; i++) {
      calls.push(endOf(caller.request(topic, i, { timeoutMs })))
      await mesh.advance(everyMs)
    }
    await mesh.advance(timeoutMs)
    return await Promise.all(calls)
  }
  return { mesh, caller, service, connect, take, load, errors, clock }
}

/** `answered`, or the code of the error. */
export function endOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'answered',
    (error: MeshError) => error.code,
  )
}

export function countOf(ends: readonly string[], end: string): number {
  return ends.filter((each) => each === end).length
}

export const never = () => new Promise<never>(() => {})
