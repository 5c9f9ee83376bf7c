/** Sends one message at a time through three replicas, and measures the time until each is confirmed. */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { connect } from 'node:net'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { Latencies, type LatencySummary } from '../stats/figures.ts'
import { cpuSeconds } from '../stats/system.ts'
import { STALL_MS } from '../workloads/stalls.ts'
import type { ReplicaOptions } from './replica.ts'

const program = fileURLToPath(new URL('./replica.ts', import.meta.url))

export interface FloorOptions {
  /** Where the replicas write. Undefined: they write nothing. */
  readonly directory: string | undefined
  readonly size: number
  readonly warmUpSeconds: number
  readonly seconds: number
}

export interface FloorFigures extends LatencySummary {
  /** The messages that were confirmed after the warm-up. */
  readonly messages: number
  readonly stalls: number
  readonly cpuSeconds: number
}

export async function measureFloor(options: FloorOptions): Promise<FloorFigures> {
  const { directory, size } = options
  const replicas: ChildProcess[] = []
  const start = (followers: readonly number[]) => {
    const file = directory === undefined ? undefined : path.join(directory, `replica${replicas.length}`)
    const argument = JSON.stringify({ file, size, followers } satisfies ReplicaOptions)
    const replica = fork(program, [argument])
    replicas.push(replica)
    return new Promise<number>((resolve, reject) => {
      replica.once('message', resolve).once('exit', () => reject(new Error('a replica exited during startup')))
    })
  }
  try {
    const port = await start(await Promise.all([start([]), start([])]))
    const pids = replicas.map(({ pid }) => pid!)
    await send(port, size, options.warmUpSeconds)
    const cpuBefore = cpuSeconds(pids)
    return { ...(await send(port, size, options.seconds)), cpuSeconds: cpuSeconds(pids) - cpuBefore }
  } finally {
    await Promise.all(replicas.map((replica) => replica.kill() && once(replica, 'exit')))
  }
}

function send(port: number, size: number, seconds: number): Promise<Omit<FloorFigures, 'cpuSeconds'>> {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true })
  const message = Buffer.alloc(size)
  const latencies = new Latencies()
  let [messages, stalls] = [0, 0]
  let sentMs = performance.now()
  const endMs = sentMs + 1000 * seconds
  socket.write(message)
  return new Promise((resolve, reject) => {
    socket.on('error', reject).on('close', () => reject(new Error('the leader has exited')))
    socket.on('data', () => {
      const nowMs = performance.now()
      latencies.add(nowMs - sentMs)
      messages++
      if (nowMs - sentMs > STALL_MS) stalls++
      sentMs = nowMs
      if (nowMs < endMs) {
        socket.write(message)
        return
      }
      resolve({ ...latencies.summary(), messages, stalls })
      socket.end()
    })
  })
}
