/**
 * Connects the runner to the file shim in a running node. Commands and responses use the IPC channel of the node's
 * process. The channel does not keep the process alive.
 */
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import process from 'node:process'
import type { EndFileFault, FileFault, Totals } from '../nemesis.ts'
import type { ShimCommand } from './shim-faults.ts'

/** The field `fileShim` distinguishes these messages from others on the channel. */
interface ShimRequest {
  readonly fileShim: number
  readonly command: ShimCommand
}

interface ShimResponse {
  readonly fileShim: number
  readonly done: Totals
}

let lastRequest = 0

/** Time limit for an answer. The shim answers at once, unless its process is paused or blocked. */
const RESPONSE_TIMEOUT_MS = 2_000
/** Time limit for the answer at the end of a fault. A paused process resumes within this time. */
const END_MS = 60_000

let lastFault = 0

/** Begins a fault in the process; see FaultTarget.breakFiles. */
export async function beginFileFault(
  child: ChildProcess,
  fault: FileFault,
  endMs: number = END_MS,
): Promise<EndFileFault> {
  const id = ++lastFault
  // A shim that does not answer yet runs the commands later, in their order.
  await sendToShim(child, { type: 'begin', id, fault }, RESPONSE_TIMEOUT_MS)
  let ended: Promise<Totals | undefined> | undefined
  const end = async () => {
    const done = await sendToShim(child, { type: 'end', id }, endMs)
    if (done !== false) return done
    if (isAlive(child)) throw new Error(`the file shim of process ${child.pid} does not answer`)
    // The fault may be the reason why the process ends, so its exit belongs to the time of the fault.
    if (child.exitCode === null && child.signalCode === null) await once(child, 'exit')
    return undefined
  }
  return () => {
    ended ??= end()
    return ended
  }
}

/** Whether the process is alive. Its channel closes before the exit is reported, on a busy machine long before. */
function isAlive({ connected, exitCode, signalCode }: ChildProcess): boolean {
  return connected && exitCode === null && signalCode === null
}

/**
 * Sends a command to the shim of the process. Resolves with the effect of the fault that the command ends. Resolves
 * with false if there is no channel, the process has ended, or the answer did not come in time. A paused process runs
 * the command when it resumes.
 */
export function sendToShim(child: ChildProcess, command: ShimCommand, withinMs: number): Promise<Totals | false> {
  const number = ++lastRequest
  return new Promise((resolve) => {
    const end = (result: Totals | false) => {
      clearTimeout(timer)
      child.off('message', onMessage)
      child.off('exit', onExit)
      resolve(result)
    }
    const onMessage = (message: unknown) => {
      const response = message as Partial<ShimResponse> | null
      if (response?.fileShim === number && response.done !== undefined) end(response.done)
    }
    const onExit = () => end(false)
    const timer = setTimeout(onExit, withinMs)
    child.on('message', onMessage)
    child.on('exit', onExit)
    if (!child.connected) return end(false)
    const request: ShimRequest = { fileShim: number, command }
    // Sending fails only if the process is ending.
    child.send(request, () => {})
  })
}

/** Runs in the node's process, and answers each command of the test runner with the result of `take`. */
export function answerCommands(take: (command: ShimCommand) => Totals): void {
  process.on('message', (message: unknown) => {
    const request = message as Partial<ShimRequest> | null
    if (request?.fileShim === undefined || request.command === undefined) return
    const response: ShimResponse = { fileShim: request.fileShim, done: take(request.command) }
    // Ignore a failure to send, since the test runner may have exited.
    process.send?.(response, undefined, undefined, () => {})
  })
  process.channel?.unref()
}
