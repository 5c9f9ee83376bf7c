/**
 * Names of network namespaces: `meshmq-PID-START-RANDOM-PART`. They hold the id and the start time of the process that
 * made them. So a stale namespace can be distinguished from that of a running test, even if the process id has been
 * reused.
 */
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import process from 'node:process'
import { runTool } from './commands.ts'

const NAME = /^(meshmq-(\d+)-(\d+)-[0-9a-f]{6})-\w+$/

/** The index of the start time (clock ticks since boot) in /proc/PID/stat, counted after the program's name. */
const STARTED = 19

/** A new prefix for the names of one network. Each network gets its own. */
export function newPrefix(): string {
  return `meshmq-${process.pid}-${startOf(process.pid)}-${randomBytes(3).toString('hex')}`
}

export function nameOf(prefix: string, part: string): string {
  return `${prefix}-${part}`
}

/**
 * Deletes the namespaces of runs that are gone, and kills the processes that are still in them. Resolves with the
 * names.
 */
export async function sweep(): Promise<string[]> {
  const stale = (await listNames()).filter(isStale)
  for (const name of stale) {
    for (const pid of (await runTool(['ip', 'netns', 'pids', name])).split('\n').filter(Boolean)) kill(Number(pid))
    // Another test run may be deleting the same stale namespace.
    await runTool(['ip', 'netns', 'delete', name]).catch(async (error: unknown) => {
      if ((await listNames()).includes(name)) throw error
    })
  }
  return stale
}

export async function listNames(): Promise<string[]> {
  // Each line of the output has the form `NAME` or `NAME (id: 3)`.
  const lines = (await runTool(['ip', 'netns', 'list'])).split('\n').filter(Boolean)
  return lines.map((line) => line.split(' ')[0]!)
}

function isStale(name: string): boolean {
  const [, , pid, start] = NAME.exec(name) ?? []
  return pid !== undefined && startOf(Number(pid)) !== start
}

/** When the process began; undefined if there is no such process. */
function startOf(pid: number): string | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
    // Count the fields from the last parenthesis, since the program's name may contain spaces and parentheses.
    return stat.slice(stat.lastIndexOf(')') + 2).split(' ')[STARTED]
  } catch {
    return undefined
  }
}

function kill(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL')
  } catch {
    // The process has already ended.
  }
}
