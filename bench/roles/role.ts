/** Code that all roles share: their control and the message bodies. */
import type { ClientSample } from './interval.ts'

export interface RoleControl {
  /** The role calls this when it is connected and set up, so that others can start. */
  ready(): void
  readonly go: Promise<void>
  readonly stop: Promise<void>
  /** Calls `take` whenever the benchmark requests the figures since the previous sample. */
  sampled(take: () => ClientSample): void
  /** Calls `take` whenever the benchmark gives the role a time slice. */
  onSlice(take: () => Promise<object>): void
}

/** The time before anything is counted. Meanwhile code is compiled, and connections reach their full speed. */
export const WARM_UP_MS = 1_500

/** Makes bodies of `size` bytes that begin with a number. Each body has its own buffer. */
export function bodyMaker(size: number): (id: number) => Buffer {
  const template = Buffer.alloc(size)
  for (let i = 0; i < size; i++) template[i] = (i * 7919 + 13) & 255
  return (id) => {
    const body = Buffer.allocUnsafe(size)
    template.copy(body)
    body.writeUInt32LE(id, 0)
    return body
  }
}

/** The number at the start of a body. */
export function bodyId(body: unknown): number {
  const bytes = body as Uint8Array
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength).getUint32(0, true)
}

/** CPU seconds of this process since `start`. */
export function cpuSince(start: NodeJS.CpuUsage): number {
  const { user, system } = process.cpuUsage(start)
  return (user + system) / 1e6
}
