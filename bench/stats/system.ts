/** Statistics from Linux: CPU time of processes, idle time of the machine, flushes of the disk. */
import { existsSync, mkdirSync, readdirSync, readFileSync, realpathSync, statfsSync, statSync } from 'node:fs'
import { readdir, stat } from 'node:fs/promises'
import os from 'node:os'
import path from 'node:path'

/** The unit of times in /proc/PID/stat. The kernel's interface fixes it, whatever the kernel's own tick is. */
const TICKS_PER_SECOND = 100

/**
 * User and system time of the processes so far, in seconds, in steps of 10 ms. Processes that have ended are not
 * counted.
 */
export function cpuSeconds(pids: readonly number[]): number {
  let ticks = 0
  for (const pid of pids) {
    const file = `/proc/${pid}/stat`
    if (!existsSync(file)) continue
    const stat = readFileSync(file, 'utf8')
    // The name in parentheses may contain spaces. The fields utime to cstime are the 12th to 15th after it.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    for (const field of fields.slice(11, 15)) ticks += Number(field)
  }
  return ticks / TICKS_PER_SECOND
}

/** The CPU seconds of a broker's nodes in some interval. */
export interface NodeCpu {
  readonly total: number
  /** Those of the node that took the most. */
  readonly busiest: number
}

/** Returns a function that measures the nodes' CPU time since this call. */
export function meterCpu(pids: readonly number[]): () => NodeCpu {
  const before = pids.map((pid) => cpuSeconds([pid]))
  return () => nodeCpuOf(pids.map((pid, i) => cpuSeconds([pid]) - before[i]!))
}

/** Like `meterCpu`, but in nanoseconds, for short intervals. It misses the threads that end meanwhile. */
export function meterThreads(pids: readonly number[]): () => NodeCpu {
  const before = new Map(pids.flatMap(threadSeconds))
  const since = (pid: number) => threadSeconds(pid).reduce((sum, [id, now]) => sum + now - (before.get(id) ?? 0), 0)
  return () => nodeCpuOf(pids.map(since))
}

function threadSeconds(pid: number): [id: string, seconds: number][] {
  return readdirSync(`/proc/${pid}/task`).flatMap((id) => {
    try {
      return [[id, Number.parseInt(readFileSync(`/proc/${pid}/task/${id}/schedstat`, 'utf8'), 10) / 1e9]]
    } catch {
      return []
    }
  })
}

function nodeCpuOf(seconds: readonly number[]): NodeCpu {
  return { total: seconds.reduce((sum, each) => sum + each, 0), busiest: Math.max(...seconds) }
}

/** The columns for the CPU time that `count` messages or calls have taken. */
export function cpuFigures({ total, busiest }: NodeCpu, count: number): Record<string, number> {
  return { 'node CPU s/M': (total / count) * 1e6, 'busiest CPU s/M': (busiest / count) * 1e6 }
}

/**
 * How long the process's main thread was runnable but waited for a core, in milliseconds. A high value means that
 * other processes keep the machine busy.
 */
export function waitedForCoreMs(pid: number): number {
  const file = `/proc/${pid}/schedstat`
  return existsSync(file) ? Number(readFileSync(file, 'utf8').split(' ')[1]) / 1e6 : Number.NaN
}

/** The memory of a process that is in RAM now, in bytes. NaN if the process has ended. */
export function residentBytes(pid: number): number {
  return statusBytes(pid, /^VmRSS:\s+(\d+) kB$/m)
}

/** The same without the pages of files, such as the program's, which processes share. */
export function ownBytes(pid: number): number {
  return statusBytes(pid, /^RssAnon:\s+(\d+) kB$/m)
}

function statusBytes(pid: number, field: RegExp): number {
  try {
    const line = field.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))
    return Number(line?.[1] ?? Number.NaN) * 1024
  } catch {
    return Number.NaN
  }
}

export function totalResidentBytes(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + residentBytes(pid), 0)
}

const MEMORY_SAMPLE_MS = 100

/** Calls `run`, and returns its result with the peaks of the processes' total resident and own memory meanwhile. */
export async function withPeakBytes<T>(pids: readonly number[], run: () => Promise<T>): Promise<[T, number, number]> {
  let [peakBytes, peakOwnBytes] = [0, 0]
  const sample = () => {
    peakBytes = Math.max(peakBytes, totalResidentBytes(pids))
    peakOwnBytes = Math.max(
      peakOwnBytes,
      pids.reduce((sum, pid) => sum + ownBytes(pid), 0),
    )
  }
  const sampling = setInterval(sample, MEMORY_SAMPLE_MS).unref()
  const result = await run().finally(() => clearInterval(sampling))
  sample()
  return [result, peakBytes, peakOwnBytes]
}

export interface MachineTime {
  readonly total: number
  readonly idle: number
  /** Steal time: this virtual machine was runnable, but its host ran something else. */
  readonly stolen: number
}

/** `stat` is the text of /proc/stat. */
export function machineTime(stat = readFileSync('/proc/stat', 'utf8')): MachineTime {
  const line = stat.split('\n')[0]!
  const fields = line.trim().split(/\s+/).slice(1, 9).map(Number)
  return { total: fields.reduce((sum, field) => sum + field, 0), idle: fields[3]! + fields[4]!, stolen: fields[7]! }
}

/** The benchmark warns if the host took at least this share of the CPU time. */
const STOLEN_SHARE_MAX = 0.05

/** A warning if the share of steal time between these two readings is high. */
export function stolenTimeWarning(before: MachineTime, after: MachineTime): string | undefined {
  const share = (after.stolen - before.stolen) / (after.total - before.total)
  if (!(share >= STOLEN_SHARE_MAX)) return undefined
  return `the host of this virtual machine took ${Math.round(100 * share)} % of the CPU time, so latencies and stalls are too long`
}

/** The cache flushes so far of the disk that holds `directory`; NaN if the kernel does not report them. */
export function diskFlushes(directory: string): number {
  const { dev } = statSync(directory)
  // How stat(2) encodes a device number.
  const major = Math.floor(dev / 256) % 4096
  const minor = (dev % 256) + 256 * Math.floor(dev / 2 ** 20)
  const link = `/sys/dev/block/${major}:${minor}`
  if (!existsSync(link)) return Number.NaN
  const device = realpathSync(link)
  const disk = existsSync(path.join(device, 'partition')) ? path.dirname(device) : device
  const fields = readFileSync(path.join(disk, 'stat'), 'utf8').trim().split(/\s+/)
  return Number(fields[15] ?? Number.NaN)
}

const memoryFileSystems = new Map([
  [0x01021994, 'tmpfs'],
  [0x858458f6, 'ramfs'],
])

/** Creates the directory. Throws if it is in memory: a sync costs nothing there, so the figures would mean nothing. */
export function requireRealDisk(directory: string): void {
  mkdirSync(directory, { recursive: true })
  const name = memoryFileSystems.get(statfsSync(directory).type)
  if (name !== undefined) throw new Error(`${directory} is on ${name}: choose a directory on a disk with --dir`)
}

/** The properties of the machine that the figures depend on. */
export function describeMachine(): Readonly<Record<string, string | number>> {
  const cpus = os.cpus()
  return {
    cpus: cpus.length,
    model: cpus[0]?.model ?? 'unknown',
    memoryGiB: Math.round(os.totalmem() / 2 ** 30),
    kernel: os.release(),
    node: process.version,
  }
}

/** The space that the files of a directory take on the disk. Files that disappear meanwhile do not count. */
export async function bytesIn(directory: string): Promise<number> {
  const names = await readdir(directory, { recursive: true }).catch(() => [])
  const sizes = names.map(async (name) => {
    const found = await stat(path.join(directory, name)).catch(() => undefined)
    return (found?.blocks ?? 0) * 512
  })
  return (await Promise.all(sizes)).reduce((sum, size) => sum + size, 0)
}
